"""Check whether a machine meets a service's requirements, for recipes and failover readiness.

`facts` queries the machine, and `needs` has the basic checks. `units` checks any systemd unit, and
`agents` chooses among the services' own checks, whose types are in `service_checks` and `servers`.
`excuses` decides whether a dependency would provide what is missing.
"""
