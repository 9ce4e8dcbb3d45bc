"""The pages on NFS and DRBD, on machines with kernels of their own."""
