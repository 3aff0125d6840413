"""Groups whose members each have a network namespace and a disk, both of which can fail."""
