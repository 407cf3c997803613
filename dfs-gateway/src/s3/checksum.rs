//! The checksums that clients send.

use aws_lc_rs::digest;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crc_fast::CrcAlgorithm;
use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};
use md5::{Digest, Md5};
use s3s::{S3Result, s3_error};
use serde::{Deserialize, Serialize};

use crate::body::Trailers;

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

    pub(super) fn hasher(self) -> Hasher {
        match self.crc() {
            Some((crc, bytes)) => Hasher::Crc(Box::new(crc_fast::Digest::new(crc)), bytes),
            None if self == Self::Sha1 => Hasher::Sha(digest::Context::new(&digest::SHA1_FOR_LEGACY_USE_ONLY)),
            None => Hasher::Sha(digest::Context::new(&digest::SHA256)),
        }
    }

    pub(super) fn finish(self, hasher: Hasher) -> Checksum {
        let value = match hasher {
            Hasher::Crc(crc, bytes) => STANDARD.encode(&crc_fast::Digest::finalize(&crc).to_be_bytes()[8 - bytes..]),
            Hasher::Sha(sha) => STANDARD.encode(sha.finish()),
        };
        Checksum(self, value)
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

pub(super) enum Hasher {
    /// With the length of its value in bytes.
    Crc(Box<crc_fast::Digest>, usize),
    Sha(digest::Context),
}

impl Hasher {
    pub(super) fn update(&mut self, bytes: &[u8]) {
        match self {
            Self::Crc(crc, _) => crc_fast::Digest::update(crc, bytes),
            Self::Sha(sha) => sha.update(bytes),
        }
    }
}

/// Refuses a request that names a checksum which the gateway cannot verify.
pub(crate) fn check_kinds(headers: &HeaderMap) -> S3Result<()> {
    for (name, value) in headers {
        let name = name.as_str();
        let kind = match name
            .strip_prefix("x-amz-checksum-")
            .or_else(|| name.strip_prefix("x-amz-sdk-checksum-"))
        {
            None | Some("mode" | "type") => continue,
            Some("algorithm") if value.is_empty() => continue,
            Some("algorithm") => value.to_str().unwrap_or_default(),
            Some(kind) => kind,
        };
        Algorithm::named(kind)?;
    }
    Algorithm::of_request(headers).map(drop)
}

/// Checks a body in memory against `Content-MD5`, if there is one.
pub(crate) fn verify_md5(headers: &HeaderMap, body: &[u8]) -> S3Result<()> {
    match headers
        .get("content-md5")
        .map(|it| STANDARD.decode(it).unwrap_or_default())
    {
        Some(stated) if stated.len() != 16 => Err(s3_error!(InvalidDigest)),
        Some(stated) if stated[..] != Md5::digest(body)[..] => {
            Err(s3_error!(BadDigest, "The body does not match Content-MD5"))
        }
        _ => Ok(()),
    }
}

/// Checks a body in memory against the checksum in a header or trailer, if there is one.
pub(crate) fn verify(headers: &HeaderMap, trailers: Option<&Trailers>, body: &[u8]) -> S3Result<()> {
    let Some(algorithm) = Algorithm::of_request(headers)? else {
        return Ok(());
    };
    let (name, mut hasher) = (algorithm.header(), algorithm.hasher());
    hasher.update(body);
    let stated = headers
        .get(name)
        .map(|it| it.as_bytes().to_vec())
        .or_else(|| trailers?.get(name));
    if stated != Some(algorithm.finish(hasher).1.into_bytes()) {
        return Err(s3_error!(BadDigest, "The body does not match {name}"));
    }
    Ok(())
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
            checksum_md5: None,
            checksum_sha512: None,
            checksum_xxhash128: None,
            checksum_xxhash3: None,
            checksum_xxhash64: None,
            $($field)*
        }
    }};
}
pub(super) use with_checksum;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_are_verified_or_refused() {
        let one =
            |name, value| HeaderMap::from_iter([(HeaderName::from_static(name), HeaderValue::from_static(value))]);
        for headers in [
            one("x-amz-checksum-crc32", "NSRBwg=="),
            one("x-amz-checksum-sha1", "qZk+NkcGgWq6PiVxeFDCbJzQ2J0="),
        ] {
            verify(&headers, None, b"abc").unwrap();
            assert!(verify(&headers, None, b"abd").is_err());
        }
        assert!(check_kinds(&one("x-amz-checksum-sha512", "AAAA")).is_err());
        assert!(check_kinds(&one("x-amz-trailer", "x-amz-checksum-md5")).is_err());
    }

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
