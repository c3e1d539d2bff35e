//! Decompresses the body of a reply.

use std::io::Read;

use flate2::bufread::{MultiGzDecoder, ZlibDecoder};
use hyper::HeaderMap;
use hyper::header::CONTENT_ENCODING;
use rashomon_core::client::Attempt;

use crate::limits::{MAX_REPLY, ReplyLimit};

/// The `Content-Encoding` of a reply, if it has one that changes the body.
fn coding(headers: &HeaderMap) -> Option<String> {
    let coding = headers.get(CONTENT_ENCODING)?.to_str().ok()?.to_ascii_lowercase();
    (!["", "identity"].contains(&coding.as_str())).then_some(coding)
}

fn decoder<'a>(coding: &str, body: &'a [u8]) -> Option<Box<dyn Read + 'a>> {
    match coding {
        "gzip" | "x-gzip" => Some(Box::new(MultiGzDecoder::new(body))),
        "deflate" => Some(Box::new(ZlibDecoder::new(body))),
        _ => None,
    }
}

/// The `Content-Encoding` of a reply, if [`decoded`] does not know it.
pub(super) fn unknown_coding(headers: &HeaderMap) -> Option<String> {
    coding(headers).filter(|coding| decoder(coding, &[]).is_none())
}

/// The body without its compression. `is_framed` says whether the body is known to be complete. A complete
/// body that is damaged stays as it is, like any other body that is not JSON.
pub(super) fn decoded(headers: &HeaderMap, body: Vec<u8>, is_framed: bool) -> Result<Vec<u8>, Attempt> {
    if body.is_empty() {
        return Ok(body);
    }
    let mut plain = Vec::new();
    let decoder = coding(headers).and_then(|coding| decoder(&coding, &body));
    match decoder.map(|decoder| decoder.take(MAX_REPLY as u64 + 1).read_to_end(&mut plain)) {
        Some(Ok(..=MAX_REPLY)) => Ok(plain),
        Some(Ok(_)) => Err(ReplyLimit::Size.into()),
        Some(Err(error)) if !is_framed => {
            Err(format!("connection lost in the middle of a compressed reply: {error}").into())
        }
        Some(Err(_)) | None => Ok(body),
    }
}

#[cfg(test)]
mod tests {
    use super::{CONTENT_ENCODING, HeaderMap, decoded};

    #[test]
    fn an_empty_body_is_not_compressed() {
        let headers = HeaderMap::from_iter([(CONTENT_ENCODING, "gzip".parse().unwrap())]);
        assert_eq!(decoded(&headers, Vec::new(), false).ok(), Some(Vec::new()));
        assert!(decoded(&headers, vec![0x1f], false).is_err());
    }
}
