//! The versions of the tools that the checks install.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// Suites of tests for file systems.
pub(crate) const SUITES: [(&str, &str); 2] = [("pjdfstest", "0.2.2"), ("fsx", "0.3.2")];

pub(crate) const PYTHON_LINTERS: &str = "--no-compile ruff==0.17.8 mypy==2.5.0";

/// pip compiles these. Where Python may write no bytecode, each call would take seconds for that.
pub(crate) const S3_CLIENTS: &str = "awscli==1.46.3 boto3==1.45.10 s3cmd==2.4.0";

/// More clients for `long gateway`, from PyPI and npm. Each run installs these versions, so they
/// are no part of `versions`. s3fs needs an older botocore than `S3_CLIENTS` have.
pub(crate) const GATEWAY_PYTHON: &str = "botocore==1.44.23 s3fs==2026.9.0 selenium==4.51.0 zarr==3.1.6";
pub(crate) const GATEWAY_JAVASCRIPT: &str =
    "@aws-sdk/client-s3@3.1184.0 @aws-sdk/s3-presigned-post@3.1184.0 @aws-sdk/s3-request-presigner@3.1184.0";

/// Programs of conda-forge that would take minutes to compile.
pub(crate) const CARGO_DENY: (&str, &str) = ("cargo-deny", "0.19");
pub(crate) const MDBOOK: (&str, &str) = ("mdbook", "0.5");

pub(crate) const CARGO_DEB: &str = "3.8.0";
pub(crate) const NEXTEST: &str = "0.9.143";

/// A name for the pinned versions of all tools that are installed only once.
pub(crate) fn versions() -> String {
    let pins = (
        SUITES,
        PYTHON_LINTERS,
        S3_CLIENTS,
        CARGO_DENY,
        MDBOOK,
        CARGO_DEB,
        NEXTEST,
    );
    format!("{:016x}", BuildHasherDefault::<DefaultHasher>::new().hash_one(pins))
}
