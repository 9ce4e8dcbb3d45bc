"""What a service needs of a machine. Recipes and the nodes' readiness checks share this code."""
