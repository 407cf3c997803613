//! The table of supported operations. A request that changes something passes only if each of its
//! parameters and of its headers of S3 has a meaning here.

use s3s::{S3Error, S3Result, s3_error};

use super::head::{Head, is_among};
use crate::iam::ACCOUNT;
use crate::s3::echo;

/// Parameters that `s3s` parses, and quotes in its error.
const PARSED: &str = "fetch-owner max-buckets max-keys max-parts max-uploads part-number-marker partNumber";

/// What the body of an operation is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Payload {
    None,
    Content,
    /// The content comes from `x-amz-copy-source`.
    Copy,
    Xml,
    /// XML, in a request whose checksum is that of the object.
    PartList,
    Policy,
}

#[derive(Debug)]
pub(super) struct Operation {
    /// As `s3s` calls it.
    pub(super) name: &'static str,
    method: &'static str,
    /// The parameter that tells it from others with its method. Empty for the default.
    pub(super) selector: &'static str,
    pub(super) payload: Payload,
    parameters: &'static str,
    /// Lists of headers, without `x-amz-`.
    headers: &'static [&'static str],
}

const fn row(name: &'static str, method: &'static str, selector: &'static str) -> Operation {
    Operation {
        name,
        method,
        selector,
        payload: Payload::None,
        parameters: "",
        headers: &[],
    }
}

/// They describe the client or the framing, or waive something that dfs does not have.
const HARMLESS: &str = "api-version bucket-region bypass-governance-retention checksum-algorithm checksum-mode \
    checksum-type content-sha256 decoded-content-length request-payer sdk-* storage-class te user-agent cf-id \
    tagging-count";
/// Objects of these can be read at once, so STANDARD serves for them all.
const CLASSES: &str = "STANDARD REDUCED_REDUNDANCY STANDARD_IA ONEZONE_IA INTELLIGENT_TIERING GLACIER_IR \
    EXPRESS_ONEZONE";
const CHECKSUMS: &str = "checksum-* trailer";
/// Tools repeat these on the parts and the completion of an upload, where S3 ignores them too.
const NEW: &str = "acl meta-* tagging metadata-directive tagging-directive object-annotation-directive \
    server-side-encryption server-side-encryption-aws-kms-key-id server-side-encryption-bucket-key-enabled \
    server-side-encryption-customer-* copy-source-server-side-encryption-customer-*";
const SOURCE: &str = "copy-source copy-source-if-match copy-source-if-none-match copy-source-if-modified-since \
    copy-source-if-unmodified-since";
const CONDITIONS: &str = "if-match if-none-match";
const READ: &str = "partNumber versionId response-*";
/// A read ignores unknown parameters, such as cache busters, but these ask for something else.
const SUBRESOURCES: &str = "abac accelerate acl analytics annotation annotationName attributes cors \
    default-storage-class delete encryption events intelligent-tiering inventory lambdaArn legal-hold lifecycle \
    location logging max-directory-buckets metadataAnnotationTable metadataConfiguration metadataInventoryTable \
    metadataJournalTable metadataTable metrics notification object-lock ownershipControls part policy policyStatus \
    publicAccessBlock renameObject replication* requestPayment restore retention select session tagging torrent \
    uploadId uploads versioning versions website";
const PUBLIC: &str = "GetObject HeadObject HeadBucket GetBucketLocation ListObjects ListObjectsV2 ListObjectVersions";

const OF_SERVICE: &[Operation] =
    &[row("ListBuckets", "GET", "").query("bucket-region continuation-token max-buckets prefix")];

/// In each table, the first row that matches counts.
const OF_BUCKET: &[Operation] = &[
    row("HeadBucket", "HEAD", ""),
    row("GetBucketAcl", "GET", "acl"),
    row("GetBucketCors", "GET", "cors"),
    row("GetBucketEncryption", "GET", "encryption"),
    row("GetBucketLifecycleConfiguration", "GET", "lifecycle"),
    row("GetBucketLocation", "GET", "location"),
    row("GetBucketOwnershipControls", "GET", "ownershipControls"),
    row("GetBucketPolicy", "GET", "policy"),
    row("GetBucketPolicyStatus", "GET", "policyStatus"),
    row("GetBucketTagging", "GET", "tagging"),
    row("GetBucketVersioning", "GET", "versioning"),
    row("GetObjectLockConfiguration", "GET", "object-lock"),
    row("GetPublicAccessBlock", "GET", "publicAccessBlock"),
    row("ListMultipartUploads", "GET", "uploads")
        .query("delimiter encoding-type key-marker max-uploads prefix upload-id-marker"),
    row("ListObjectVersions", "GET", "versions")
        .query("delimiter encoding-type key-marker max-keys prefix version-id-marker"),
    row("ListObjectsV2", "GET", "list-type")
        .query("continuation-token delimiter encoding-type fetch-owner max-keys prefix start-after"),
    row("ListObjects", "GET", "").query("delimiter encoding-type marker max-keys prefix"),
    row("PutBucketAcl", "PUT", "acl").takes(Payload::Xml, &["acl"]),
    row("PutBucketCors", "PUT", "cors").takes(Payload::Xml, &[]),
    row("PutBucketEncryption", "PUT", "encryption").takes(Payload::Xml, &[]),
    row("PutBucketLifecycleConfiguration", "PUT", "lifecycle")
        .takes(Payload::Xml, &["transition-default-minimum-object-size"]),
    row("PutBucketPolicy", "PUT", "policy").takes(Payload::Policy, &["confirm-remove-self-bucket-access"]),
    row("PutBucketTagging", "PUT", "tagging").takes(Payload::Xml, &[]),
    row("PutPublicAccessBlock", "PUT", "publicAccessBlock").takes(Payload::Xml, &[]),
    row("CreateBucket", "PUT", "").takes(
        Payload::Xml,
        &["acl bucket-namespace bucket-object-lock-enabled object-ownership"],
    ),
    row("DeleteObjects", "POST", "delete").takes(Payload::Xml, &[]),
    row("DeleteBucketCors", "DELETE", "cors"),
    row("DeleteBucketEncryption", "DELETE", "encryption"),
    row("DeleteBucketLifecycle", "DELETE", "lifecycle"),
    row("DeleteBucketPolicy", "DELETE", "policy"),
    row("DeleteBucketTagging", "DELETE", "tagging"),
    row("DeletePublicAccessBlock", "DELETE", "publicAccessBlock"),
    row("DeleteBucket", "DELETE", ""),
];

const OF_OBJECT: &[Operation] = &[
    row("HeadObject", "HEAD", "").query(READ),
    row("GetObjectAcl", "GET", "acl").query("versionId"),
    row("GetObjectAttributes", "GET", "attributes").query("versionId"),
    row("GetObjectTagging", "GET", "tagging").query("versionId"),
    row("ListParts", "GET", "uploadId").query("max-parts part-number-marker"),
    row("GetObject", "GET", "").query(READ),
    row("PutObjectAcl", "PUT", "acl")
        .query("versionId")
        .takes(Payload::Xml, &["acl"]),
    row("PutObjectTagging", "PUT", "tagging")
        .query("versionId")
        .takes(Payload::Xml, &[]),
    row("UploadPartCopy", "PUT", "uploadId")
        .query("partNumber")
        .takes(Payload::Copy, &[NEW, SOURCE, "copy-source-range"]),
    row("UploadPart", "PUT", "uploadId")
        .query("partNumber")
        .takes(Payload::Content, &[NEW]),
    row("CopyObject", "PUT", "").takes(Payload::Copy, &[NEW, SOURCE, CONDITIONS]),
    row("PutObject", "PUT", "").takes(Payload::Content, &[NEW, CONDITIONS]),
    row("CreateMultipartUpload", "POST", "uploads").takes(Payload::None, &[NEW, CONDITIONS]),
    row("CompleteMultipartUpload", "POST", "uploadId").takes(Payload::PartList, &[NEW, CONDITIONS, "mp-object-size"]),
    row("DeleteObjectTagging", "DELETE", "tagging").query("versionId"),
    row("AbortMultipartUpload", "DELETE", "uploadId"),
    row("DeleteObject", "DELETE", "")
        .query("versionId")
        .takes(Payload::None, &["if-match if-match-last-modified-time if-match-size"]),
];

impl Operation {
    const fn query(self, parameters: &'static str) -> Self {
        Self { parameters, ..self }
    }

    const fn takes(self, payload: Payload, headers: &'static [&'static str]) -> Self {
        Self {
            payload,
            headers,
            ..self
        }
    }

    /// Finds the operation of a normalized request, and leaves only its parameters in the query.
    pub(super) fn resolve(head: &mut Head) -> S3Result<&'static Self> {
        let table = match (head.bucket.as_str(), head.key.as_str()) {
            ("", _) => OF_SERVICE,
            (_, "") => OF_BUCKET,
            _ => OF_OBJECT,
        };
        let found = table.iter().find(|it| {
            it.method == head.method.as_str()
                && (it.selector.is_empty() || head.query.contains_key(it.selector))
                && (it.payload != Payload::Copy || head.headers.contains_key("x-amz-copy-source"))
        });
        let operation = found.ok_or_else(|| s3_error!(NotImplemented, "dfs does not have this operation"))?;
        operation.check_query(head)?;
        operation.check_headers(head)?;
        head.query.retain(|name, _| operation.has_parameter(name));
        Ok(operation)
    }

    /// Whether an anonymous caller may try it.
    pub(super) fn is_public(&self, head: &Head) -> bool {
        is_among(self.name, PUBLIC) && !head.query.keys().any(|name| name.starts_with("response-"))
    }

    fn is_read(&self) -> bool {
        matches!(self.method, "GET" | "HEAD")
    }

    fn has_parameter(&self, name: &str) -> bool {
        (name == self.selector && !name.is_empty()) || is_among(name, self.parameters)
    }

    fn unsupported(&self, kind: &str, name: &str) -> S3Error {
        s3_error!(
            NotImplemented,
            "The {kind} {name} asks for something that dfs does not do in {}",
            self.name
        )
    }

    fn check_query(&self, head: &Head) -> S3Result<()> {
        for (name, value) in &head.query {
            let is_met = match name.as_str() {
                "x-id" => value == self.name || (self.name == "HeadObject" && value == "GetObject"),
                "list-type" if self.selector == "list-type" => value == "2",
                "versionId" if value != "null" && self.has_parameter(name) => {
                    return Err(s3_error!(InvalidArgument, "Invalid version id specified"));
                }
                _ if is_among(name, PARSED) && value.contains(echo::is_illegal) => {
                    return Err(s3_error!(InvalidArgument, "{name} has a control character"));
                }
                _ => self.has_parameter(name) || (self.is_read() && !is_among(name, SUBRESOURCES)),
            };
            if !is_met {
                return Err(self.unsupported("parameter", name));
            }
        }
        // `s3s` would take it for a PUT of the whole object.
        if self.parameters == "partNumber" && !head.query.contains_key("partNumber") {
            return Err(s3_error!(InvalidArgument, "A part needs a partNumber"));
        }
        Ok(())
    }

    fn has_header(&self, name: &str) -> bool {
        self.is_read()
            || is_among(name, HARMLESS)
            || self.headers.iter().any(|list| is_among(name, list))
            || (is_among(name, CHECKSUMS) && !matches!(self.payload, Payload::None | Payload::Copy))
    }

    fn check_headers(&self, head: &Head) -> S3Result<()> {
        for (name, value) in &head.headers {
            let (name, value) = (name.as_str(), value.to_str().unwrap_or_default());
            let short = match name.strip_prefix("x-amz-") {
                // These two would be mistaken for the conditions of HTTP.
                Some("if-match" | "if-none-match") => name,
                Some(short) => short,
                None if is_among(name, "if-* range content-range") => name,
                None => continue,
            };
            let is_met = match short {
                "metadata-directive" | "tagging-directive" if !is_among(value, "COPY REPLACE") => {
                    return Err(s3_error!(InvalidArgument, "{name} must be COPY or REPLACE"));
                }
                "storage-class" if !is_among(value, CLASSES) => {
                    return Err(s3_error!(InvalidStorageClass, "The only storage class is STANDARD"));
                }
                // `s3s` ignores whatever follows the digits.
                "if-match-size" | "mp-object-size" if value.parse::<u64>().is_err() => {
                    return Err(s3_error!(InvalidArgument, "{name} must be a number"));
                }
                "bucket-namespace" => value == "global",
                "bucket-object-lock-enabled" => value.eq_ignore_ascii_case("false"),
                "object-ownership" => value == "ObjectWriter",
                "expected-bucket-owner" | "source-expected-bucket-owner" if value == ACCOUNT => continue,
                "expected-bucket-owner" | "source-expected-bucket-owner" => {
                    return Err(s3_error!(AccessDenied, "All buckets belong to the account {ACCOUNT}"));
                }
                _ => true,
            };
            if !is_met || !self.has_header(short) {
                return Err(self.unsupported("header", name));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::head::tests::head;

    #[test]
    fn a_request_has_its_full_meaning_or_is_refused() {
        for (text, expected) in [
            ("GET /pics/a?v=3", Some("GetObject")),
            ("GET /pics?list-type=2&metadata=true", Some("ListObjectsV2")),
            (
                "PUT /pics/a?x-id=CopyObject\nx-amz-copy-source: b/c",
                Some("CopyObject"),
            ),
            (
                "PUT /pics/a?uploadId=u&partNumber=1\nx-amz-acl: private",
                Some("UploadPart"),
            ),
            ("PUT /pics/a\nx-amz-tagging-count: 1", Some("PutObject")),
            ("PUT /pics/a\nx-amz-storage-class: STANDARD_IA", Some("PutObject")),
            ("PUT /pics/a\nx-amz-storage-class: GLACIER", None),
            (
                "PUT /pics/a\nx-amz-expected-bucket-owner: 000000000000",
                Some("PutObject"),
            ),
            ("PUT /pics/a\nx-amz-expected-bucket-owner: 1", None),
            ("POST /pics/a?uploads\nif-none-match: *", Some("CreateMultipartUpload")),
            ("GET /pics?abac", None),
            ("GET /pics?max-keys=%01", None),
            ("GET /pics?acl&policy", None),
            ("PUT /pics/a?renameObject", None),
            ("PUT /pics/a?x-id=CopyObject", None),
            ("PUT /pics/a?uploadId=u", None),
            ("PUT /pics/a?partNumber=1", None),
            ("PUT /pics/a?tagging&versionId=3", None),
            ("PUT /pics/a\ncontent-range: bytes 1-2/3", None),
            ("PUT /pics/a\nx-amz-write-offset-bytes: 1", None),
            ("DELETE /pics/a?annotation", None),
            ("DELETE /pics/a\nif-none-match: *", None),
        ] {
            assert_eq!(
                Operation::resolve(&mut head(text)).ok().map(|it| it.name),
                expected,
                "{text}"
            );
        }
    }
}
