"""`make release-check`: runs every check on one commit."""
