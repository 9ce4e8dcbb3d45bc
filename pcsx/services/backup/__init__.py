"""Backups of an application, which restic stores."""
