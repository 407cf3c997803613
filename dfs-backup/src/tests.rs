//! Repositories without a cluster.
