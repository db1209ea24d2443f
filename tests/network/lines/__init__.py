"""Regions in network namespaces, joined by lines with delay, loss, queues and faults.

The kernel's own TCP runs over these lines. The namespaces have no other interface, so no packet leaves them."""
