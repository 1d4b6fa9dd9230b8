# Sourced: how everything with fault points is built, so that it is built once: the planted bugs' checks and the member that fails on purpose.
# All packages are named, so that libraries keep the features of the other builds.
with_faults=(--locked --workspace --features jeroboam/faults)
