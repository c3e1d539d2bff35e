//! Authentication with etcd. Each connection has its own token. If that is rejected, the next attempt logs in
//! again.

use rashomon_core::client::Attempt;
use serde_json::json;

use super::Session;

impl Session<'_> {
    pub(super) async fn log_in(&mut self) -> Result<(), Attempt> {
        let Some(login) = self.etcd.login.as_ref().filter(|_| self.connection.token.is_none()) else {
            return Ok(());
        };
        self.connection.is_logging_in = true;
        let body = json!({ "name": login.user.as_deref().unwrap_or("root"), "password": login.password });
        let reply = self.call("auth/authenticate", &body).await.map_err(|attempt| login.failure(attempt))?;
        let token = reply["token"].as_str().and_then(|token| token.parse().ok());
        self.connection.token = Some(token.ok_or_else(|| login.failure("the reply has no token"))?);
        self.connection.is_logging_in = false;
        Ok(())
    }
}
