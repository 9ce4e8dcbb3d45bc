"""The recipes and commands of the services, with one folder for each service."""
