#!/bin/sh
# Cargo calls this in place of rustc for the crates of the workspace, in the builds of xtask.
# A profile cannot optimise a crate without its tests, and that takes longer than they run.
for argument; do
    [ "$argument" = --test ] && exec "$CLIPPY_DRIVER" "$@" -Copt-level=0
done
exec "$CLIPPY_DRIVER" "$@"
