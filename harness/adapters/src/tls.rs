//! The `tls` table of a client: the trusted authorities and the client certificate.

use std::io::{self, Read};
use std::sync::Arc;

use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use tokio_rustls::rustls::sign::{CertifiedKey, SingleCertAndKey};
use tokio_rustls::rustls::{self, ClientConfig, RootCertStore};

use crate::Expand;
use crate::client_keys::TLS;

/// Paths of the CA bundle in common distributions.
const BUNDLES: [&str; 2] = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"];
/// Maximum size of a PEM file in bytes.
const MAX_PEM: u64 = 4 << 20;

/// The TLS configuration of clients.
#[derive(Clone, Debug)]
pub struct Tls {
    config: Arc<ClientConfig>,
    server_name: Option<Template>,
    /// The name that the certificate must have, once the node is known.
    name: String,
    /// The file, line and key of the configuration, for error messages.
    pub place: String,
}

impl Tls {
    pub(crate) fn read(field: &Field) -> Result<Tls, ProgramError> {
        let mut table = field.table("`tls`")?.with(&TLS);
        let (authorities, server_name) =
            (table.read("ca", certificates)?, table.read("server-name", |name| name.template(&[]))?);
        let has_identity = table.has("cert") || table.has("key");
        let identity =
            if has_identity { Some(identity(&table.need("cert")?, &table.need("key")?)?) } else { None };
        table.end()?;
        Ok(Tls { server_name, ..Tls::new(field, authorities, identity)? })
    }

    /// A configuration that trusts this machine's certificate authorities. Errors refer to `field`.
    pub fn public(field: &Field) -> Result<Tls, ProgramError> {
        Tls::new(field, None, None)
    }

    fn new(
        field: &Field,
        authorities: Option<Vec<CertificateDer<'static>>>,
        identity: Option<CertifiedKey>,
    ) -> Result<Tls, ProgramError> {
        let public = || {
            BUNDLES.iter().flat_map(CertificateDer::pem_file_iter).flatten().map_while(Result::ok).collect()
        };
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(authorities.unwrap_or_else(public));
        if roots.is_empty() {
            return Err(field.error("there is no valid certificate of an authority; name one in `tls.ca`"));
        }
        #[expect(
            deprecated,
            reason = "tests need no post-quantum keys, and the other provider takes minutes to compile"
        )]
        let builder = ClientConfig::builder_with_provider(Arc::new(rustls::crypto::ring::default_provider()))
            .with_safe_default_protocol_versions()
            .map_err(|error| field.error(error))?
            .with_root_certificates(roots);
        let config = match identity {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))),
            None => builder.with_no_client_auth(),
        };
        Ok(Tls { config: Arc::new(config), server_name: None, name: String::new(), place: field.place() })
    }

    /// The configuration for the node at `host`, which may include a port.
    pub fn of_node(&self, host: &str, expand: Expand<'_>) -> Tls {
        let host = || host.split(':').next().unwrap_or_default().to_owned();
        Tls { name: self.server_name.as_ref().map_or_else(host, expand), ..self.clone() }
    }

    fn name(&self) -> io::Result<ServerName<'static>> {
        ServerName::try_from(self.name.clone()).map_err(io::Error::other)
    }

    /// Performs the TLS handshake.
    pub(crate) async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        stream: S,
    ) -> io::Result<TlsStream<S>> {
        TlsConnector::from(Arc::clone(&self.config)).connect(self.name()?, stream).await
    }
}

fn identity(cert: &Field, key: &Field) -> Result<CertifiedKey, ProgramError> {
    let private = PrivateKeyDer::from_pem_slice(&pem(key)?)
        .map_err(|_| key.error("it has no private key in PEM format"))?;
    let private =
        rustls::crypto::ring::sign::any_supported_type(&private).map_err(|error| key.error(error))?;
    let identity = CertifiedKey::new(certificates(cert)?, private);
    // Only check that the key matches. The server decides whether it accepts the certificate.
    if identity.keys_match() == Err(rustls::InconsistentKeys::KeyMismatch.into()) {
        return Err(key.error("it does not belong to the certificate in `cert`"));
    }
    Ok(identity)
}

fn certificates(field: &Field) -> Result<Vec<CertificateDer<'static>>, ProgramError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&pem(field)?).collect();
    all.ok().filter(|all| !all.is_empty()).ok_or_else(|| field.error("it has no certificate in PEM format"))
}

/// Reads PEM data from the field itself, or from the file that it names.
fn pem(field: &Field) -> Result<Vec<u8>, ProgramError> {
    let (text, mut bytes) = (field.checked_text()?, Vec::new());
    if text.contains("-----BEGIN") {
        return Ok(text.into_bytes());
    }
    let read = std::fs::File::open(field.scope.folder.join(&text))
        .and_then(|file| file.take(MAX_PEM + 1).read_to_end(&mut bytes));
    if read.map_err(|error| field.error(format!("{text}: {error}")))? as u64 > MAX_PEM {
        return Err(field.error(format!("{text}: it has more than {} MiB", MAX_PEM >> 20)));
    }
    Ok(bytes)
}
