"""The site with which the chart's page begins, as processes: `make test-chart-site`."""
