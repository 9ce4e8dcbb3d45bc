"""MariaDB Galera Cluster, with the stock agent."""
