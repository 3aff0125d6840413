#!/bin/sh
# Cargo calls this in place of rustc for the crates of the workspace. Only those that decode count
# their branches for libFuzzer: RUSTFLAGS would make every dependency slower to build and to run.
case "$CARGO_CRATE_NAME" in
state | raft | server | console | proto | milvus | etcd_file | coordinator | etcd | backup)
    exec "$@" -Cpasses=sancov-module \
        -Cllvm-args=-sanitizer-coverage-level=3 \
        -Cllvm-args=-sanitizer-coverage-inline-8bit-counters \
        -Cllvm-args=-sanitizer-coverage-pc-table \
        -Cllvm-args=-sanitizer-coverage-trace-compares
    ;;
*) exec "$@" ;;
esac
