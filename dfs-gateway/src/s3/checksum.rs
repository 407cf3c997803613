//! The checksums that clients send besides the MD5.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use s3s::checksum::ChecksumHasher;
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum Algorithm {
    Crc32,
    Crc32c,
    Crc64nvme,
    Sha1,
    Sha256,
}

impl Algorithm {
    const ALL: [Self; 5] = [Self::Crc32, Self::Crc32c, Self::Crc64nvme, Self::Sha1, Self::Sha256];

    pub(super) const fn header(self) -> &'static str {
        match self {
            Self::Crc32 => "x-amz-checksum-crc32",
            Self::Crc32c => "x-amz-checksum-crc32c",
            Self::Crc64nvme => "x-amz-checksum-crc64nvme",
            Self::Sha1 => "x-amz-checksum-sha1",
            Self::Sha256 => "x-amz-checksum-sha256",
        }
    }

    pub(super) fn name(self) -> String {
        self.header().trim_start_matches("x-amz-checksum-").to_ascii_uppercase()
    }

    fn named(name: &str) -> S3Result<Self> {
        let found = Self::ALL.into_iter().find(|it| it.name().eq_ignore_ascii_case(name));
        found.ok_or_else(|| s3_error!(InvalidRequest, "The checksum algorithm is not supported"))
    }

    pub(super) fn asked_for(name: Option<&s3s::dto::ChecksumAlgorithm>) -> S3Result<Option<Self>> {
        name.map(|it| Self::named(it.as_str())).transpose()
    }

    /// The one whose value a request has, or announces for its trailer.
    pub(super) fn of_request(headers: &HeaderMap) -> S3Result<Option<Self>> {
        let trailer = headers.get("x-amz-trailer").map(|value| value.as_bytes().trim_ascii());
        let is_sent = |it: &Self| {
            headers.contains_key(it.header())
                || trailer.is_some_and(|name| name.eq_ignore_ascii_case(it.header().as_bytes()))
        };
        match Self::ALL.into_iter().filter(is_sent).collect::<Vec<_>>()[..] {
            [] if trailer.is_none() => Ok(None),
            [one] => Ok(Some(one)),
            _ => Err(s3_error!(
                InvalidRequest,
                "Expecting a single x-amz-checksum- header of a supported algorithm"
            )),
        }
    }

    pub(super) fn hasher(self) -> ChecksumHasher {
        let mut hasher = ChecksumHasher::default();
        match self {
            Self::Crc32 => hasher.crc32 = Some(s3s::crypto::Crc32::default()),
            Self::Crc32c => hasher.crc32c = Some(s3s::crypto::Crc32c::default()),
            Self::Crc64nvme => hasher.crc64nvme = Some(s3s::crypto::Crc64Nvme::default()),
            Self::Sha1 => hasher.sha1 = Some(s3s::crypto::Sha1::default()),
            Self::Sha256 => hasher.sha256 = Some(s3s::crypto::Sha256::default()),
        }
        hasher
    }

    pub(super) fn finish(self, hasher: ChecksumHasher) -> Checksum {
        let all = hasher.finalize();
        let value = all
            .checksum_crc32
            .or(all.checksum_crc32c)
            .or(all.checksum_crc64nvme)
            .or(all.checksum_sha1)
            .or(all.checksum_sha256);
        Checksum(self, value.unwrap_or_default())
    }

    /// With its length in bytes.
    pub(super) const fn crc(self) -> Option<(CrcAlgorithm, usize)> {
        match self {
            Self::Crc32 => Some((CrcAlgorithm::Crc32IsoHdlc, 4)),
            Self::Crc32c => Some((CrcAlgorithm::Crc32Iscsi, 4)),
            Self::Crc64nvme => Some((CrcAlgorithm::Crc64Nvme, 8)),
            Self::Sha1 | Self::Sha256 => None,
        }
    }

    /// The checksum of the parts' checksums.
    pub(super) fn composite(self, parts: &[(&Checksum, u64)]) -> Checksum {
        let mut hasher = self.hasher();
        for (part, _) in parts {
            hasher.update(&part.bytes());
        }
        Checksum(self, format!("{}-{}", self.finish(hasher).1, parts.len()))
    }

    /// The CRC of the whole, from the CRCs and lengths of its parts.
    pub(super) fn combined(self, parts: &[(&Checksum, u64)]) -> Option<Checksum> {
        let (crc, bytes) = self.crc()?;
        let number = |part: &Checksum| part.bytes().iter().fold(0, |all, &byte| all << 8 | u64::from(byte));
        let ((first, _), rest) = parts.split_first()?;
        let whole = rest.iter().fold(number(first), |all, &(part, length)| {
            crc_fast::checksum_combine(crc, all, number(part), length)
        });
        Some(Checksum(self, STANDARD.encode(&whole.to_be_bytes()[8 - bytes..])))
    }
}

/// In Base64. That of the checksums of N parts ends with `-N`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checksum(pub(super) Algorithm, pub(super) String);

impl Checksum {
    pub(super) fn bytes(&self) -> Vec<u8> {
        STANDARD.decode(&self.1).unwrap_or_default()
    }

    pub(super) fn kind(&self) -> &'static str {
        if self.1.contains('-') {
            "COMPOSITE"
        } else {
            "FULL_OBJECT"
        }
    }

    pub(super) fn headers(&self) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        self.headers_as(self.kind())
    }

    pub(super) fn headers_as(&self, kind: &'static str) -> impl Iterator<Item = (HeaderName, HeaderValue)> {
        let both = [(self.0.header(), self.1.as_str()), ("x-amz-checksum-type", kind)];
        both.into_iter()
            .filter_map(|(name, value)| Some((HeaderName::from_static(name), HeaderValue::from_str(value).ok()?)))
    }

    pub(super) fn value_if(this: Option<&Self>, algorithm: Algorithm) -> Option<String> {
        this.filter(|it| it.0 == algorithm).map(|it| it.1.clone())
    }
}

/// A value of an S3 type that has one field for each algorithm.
macro_rules! with_checksum {
    ($checksum:expr, $name:ident { $($field:tt)* }) => {{
        use $crate::s3::checksum::{Algorithm, Checksum};
        $name {
            checksum_crc32: Checksum::value_if($checksum, Algorithm::Crc32),
            checksum_crc32c: Checksum::value_if($checksum, Algorithm::Crc32c),
            checksum_crc64nvme: Checksum::value_if($checksum, Algorithm::Crc64nvme),
            checksum_sha1: Checksum::value_if($checksum, Algorithm::Sha1),
            checksum_sha256: Checksum::value_if($checksum, Algorithm::Sha256),
            $($field)*
        }
    }};
}
pub(super) use with_checksum;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_crcs_of_parts_give_that_of_the_whole() {
        for algorithm in [Algorithm::Crc32, Algorithm::Crc32c, Algorithm::Crc64nvme] {
            let of = |bytes: &[u8]| {
                let mut hasher = algorithm.hasher();
                hasher.update(bytes);
                algorithm.finish(hasher)
            };
            assert_eq!(
                algorithm.combined(&[(&of(b"1234"), 4), (&of(b"56789"), 5)]),
                Some(of(b"123456789"))
            );
        }
    }
}
