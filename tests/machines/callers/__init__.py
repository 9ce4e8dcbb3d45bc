"""Programs that call Pacemaker's tools, from Debian's packages, on machines without Pacemaker."""
