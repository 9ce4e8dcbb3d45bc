"""Failover readiness (`reserve` in JSON): if a node fails now, does every service run again?

`verdict` gives the answer from facts that were computed ahead. `forecast` plans the loss of each
node, `start_checks` lists what a node checks for each service, `readiness` joins the nodes'
results, `takeovers` grades each service on each standby (`assessment`), and `silent_faults` reports
what the nodes have noticed about links, disks and the witness.
"""
