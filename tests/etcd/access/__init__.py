"""Users, roles and permissions on ranges of keys."""
