//! The binary messages of ZooKeeper as text, for transcripts.

use super::{
    BAD_VERSION, CLOSE_SESSION, CREATE, DELETE, Frame, GET_CHILDREN, GET_DATA, NO_NODE, NODE_EXISTS, Reader,
    Reply, SET_DATA, SET_WATCHES, SYNC,
};

/// A request, such as `setData /3 7`.
pub(super) fn request(kind: i32, body: &Frame) -> String {
    // Each body begins with this number of strings: a path, and then data.
    let (name, strings) = match kind {
        CREATE => ("create", 2),
        DELETE => ("delete", 1),
        GET_DATA => ("getData", 1),
        SET_DATA => ("setData", 2),
        GET_CHILDREN => ("getChildren", 1),
        SYNC => ("sync", 1),
        SET_WATCHES => ("setWatches", 0),
        CLOSE_SESSION => ("closeSession", 0),
        _ => return format!("request {kind}"),
    };
    let mut body = Reader(&body.0);
    (0..strings).fold(name.to_owned(), |text, _| text + " " + &body.text().unwrap_or_default())
}

/// The reply to a request of this kind, such as `OK 7` or `NONODE`.
pub(super) fn reply(kind: i32, reply: &Reply) -> String {
    match reply.error {
        0 if matches!(kind, CREATE | GET_DATA) => {
            format!("OK {}", Reader(&reply.body).text().unwrap_or_default())
        }
        0 => "OK".to_owned(),
        NO_NODE => "NONODE".to_owned(),
        BAD_VERSION => "BADVERSION".to_owned(),
        NODE_EXISTS => "NODEEXISTS".to_owned(),
        error => format!("error {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_shows_its_path_and_its_data() {
        assert_eq!(request(SET_DATA, &Frame::default().text("/3").text("7").int(-1)), "setData /3 7");
        let found = Reply { zxid: 1, error: 0, body: Frame::default().text("7").long(1).0 };
        assert_eq!(reply(GET_DATA, &found), "OK 7");
        assert_eq!(reply(GET_DATA, &Reply { error: NO_NODE, ..found }), "NONODE");
    }
}
