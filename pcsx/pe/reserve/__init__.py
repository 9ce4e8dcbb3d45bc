"""The reserve: if a node is lost now, does every service run again?

`verdict` gives the answer from facts that were computed ahead: `forecast` plans the loss of each
node, `start_checks` lists what a node checks for each service, `readiness` joins the nodes'
results, and `silent_faults` names what the nodes have noticed about links, disks and the witness.
"""
