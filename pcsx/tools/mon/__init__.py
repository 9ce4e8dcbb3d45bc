"""The state as `crm_mon` prints it: the chosen part, as text or XML."""
