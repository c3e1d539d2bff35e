//! Session startup and authentication: no password, cleartext, MD5, or SCRAM-SHA-256.

use std::io;

use bytes::BytesMut;
use postgres_protocol::authentication::md5_hash;
use postgres_protocol::authentication::sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256};
use postgres_protocol::message::backend::Message;
use postgres_protocol::message::frontend;
use rashomon_core::client::Attempt;

use super::{PostgresClient, PostgresConnection, ServerError, Shape, unparsable};

/// The `SQLSTATE` of a wrong password.
const INVALID_PASSWORD: &str = "28P01";

impl PostgresConnection {
    /// Begins the session.
    pub(super) async fn start(
        &mut self,
        client: &PostgresClient,
    ) -> Result<Result<(), ServerError>, Attempt> {
        let PostgresClient { user, database, login, .. } = client;
        self.send(|out| frontend::startup_message([("user", &**user), ("database", database)], out)).await?;
        let mut scram = None;
        loop {
            match (self.message().await?, login) {
                ((_, Message::ErrorResponse(body)), _) => {
                    let mut error = ServerError::parse(&body);
                    if let Some(login) = login.as_ref().filter(|_| error.code == INVALID_PASSWORD) {
                        error.text = login.failure(&error.text);
                    }
                    return Ok(Err(error));
                }
                ((_, Message::AuthenticationOk), _) if scram.is_none() => {
                    return Ok(self.result(Shape::Value).await?.map(drop));
                }
                (('R', request), Some(login)) => {
                    let answer = answer(request, user, login.password.as_bytes(), &mut scram);
                    let answer = answer.map_err(|reason| login.failure(reason))?;
                    crate::stream::send(&mut self.stream, &answer).await?;
                }
                (('R', _), None) => return Err("the server wants a `password`".to_owned().into()),
                ((kind, _), _) => return Err(unparsable(format!("an unexpected message `{kind}`")).into()),
            }
        }
    }
}

/// The answer to a request for authentication. `scram` is the exchange in progress.
fn answer(
    request: Message,
    user: &str,
    password: &[u8],
    scram: &mut Option<ScramSha256>,
) -> io::Result<BytesMut> {
    let mut out = BytesMut::new();
    match (request, scram.take()) {
        (Message::AuthenticationCleartextPassword, None) => frontend::password_message(password, &mut out)?,
        (Message::AuthenticationMd5Password(body), None) => {
            frontend::password_message(
                md5_hash(user.as_bytes(), password, body.salt()).as_bytes(),
                &mut out,
            )?;
        }
        (Message::AuthenticationSasl(_), None) => {
            let exchange = scram.insert(ScramSha256::new(password, ChannelBinding::unsupported()));
            frontend::sasl_initial_response(SCRAM_SHA_256, exchange.message(), &mut out)?;
        }
        (Message::AuthenticationSaslContinue(body), Some(mut exchange)) => {
            exchange.update(body.data())?;
            frontend::sasl_response(scram.insert(exchange).message(), &mut out)?;
        }
        (Message::AuthenticationSaslFinal(body), Some(mut exchange)) => exchange.finish(body.data())?,
        (_, Some(_)) => return Err(io::Error::other("the server has not proved that it knows the password")),
        (_, None) => {
            return Err(io::Error::other(
                "the server wants a method other than scram-sha-256, md5 and password",
            ));
        }
    }
    Ok(out)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_must_prove_that_it_knows_the_password() {
        let message = |bytes: &[u8]| Message::parse(&mut bytes.into()).unwrap().unwrap();
        for end in [Message::AuthenticationOk, message(b"R\0\0\0\x0a\0\0\0\x0cv=")] {
            let mut scram = None;
            answer(message(b"R\0\0\0\x08\0\0\0\x0a"), "me", b"pencil", &mut scram).unwrap();
            assert!(scram.is_some() && answer(end, "me", b"pencil", &mut scram).is_err());
        }
    }
}
