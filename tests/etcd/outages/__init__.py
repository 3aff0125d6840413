"""Faults that last, under which a connected majority must go on writing."""
