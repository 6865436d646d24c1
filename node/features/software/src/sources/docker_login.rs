//! Fetches a login from the store that Docker's `credsStore` names. Docker Desktop keeps all logins there, and skopeo
//! does not look into it.

use std::path::PathBuf;

use data_encoding::BASE64;
use serde_json::{Value, json};

use super::tool::{ToolSession, write};
use crate::SoftwareError;

const CONFIG_FILE: &str = "config.json";
/// The host under which Docker keeps the login for its own registry.
const HUB_HOST: &str = "index.docker.io";

/// Returns a directory for `DOCKER_CONFIG` with the owner's settings and the stored login for a registry, if there is
/// one. The helper that opens the store gets these `variables`.
pub(super) async fn config_with_login(
    session: &ToolSession<'_>,
    registry: &str,
    variables: Vec<(&str, &str)>,
) -> Result<Option<PathBuf>, SoftwareError> {
    let owner = &session.sources.variables;
    let file = owner.path(owner.get("DOCKER_CONFIG").unwrap_or("~/.docker")).join(CONFIG_FILE);
    let config = std::fs::read(file).ok().and_then(|json| serde_json::from_slice(&json).ok());
    let mut config: Value = config.unwrap_or_default();
    let helper =
        config["credsStore"].as_str().and_then(|it| session.sources.program(&format!("docker-credential-{it}")));
    let Some((helper, server)) = helper.zip(server_of(&config, registry)) else { return Ok(None) };

    let mut shell = session.command("/bin/sh".as_ref());
    shell.args(["-c", r#"printf %s "$1" | "$0" get"#]).arg(helper).arg(&server).envs(variables);
    // A locked store must not keep public images away.
    let Some(login) = read_login(&session.run(shell).await?.stdout) else { return Ok(None) };

    config["auths"][&server] = login;
    let dir = session.lane.scratch()?;
    write(&dir.join(CONFIG_FILE), &config.to_string())?;
    Ok(Some(dir))
}

/// The name under which `docker login` has noted a registry.
fn server_of(config: &Value, registry: &str) -> Option<String> {
    let host = if ["", "docker.io"].contains(&registry) { HUB_HOST } else { registry };
    let mut servers = config["auths"].as_object()?.keys();
    servers.find(|server| server.rsplit("://").next().and_then(|rest| rest.split('/').next()) == Some(host)).cloned()
}

/// Turns the answer of a helper into an entry of `auths`.
pub(super) fn read_login(answer: &str) -> Option<Value> {
    let answer: Value = serde_json::from_str(answer).ok()?;
    let secret = answer["Secret"].as_str()?;
    Some(match answer["Username"].as_str()? {
        "<token>" => json!({"auth": BASE64.encode(b"<token>:"), "identitytoken": secret}),
        user => json!({"auth": BASE64.encode(format!("{user}:{secret}").as_bytes())}),
    })
}

#[cfg(all(test, unix))]
mod tests {
    use super::super::cache::CacheLane;
    use super::*;
    use crate::PackageSources;

    #[tokio::test]
    async fn only_the_login_for_the_registry_leaves_the_store() {
        let dir = tempfile::tempdir().unwrap();
        let config = json!({"credsStore": "test", "auths": {"https://index.docker.io/v1/": {}, "nas:5000": {}}});
        write(&dir.path().join(".docker/config.json"), &config.to_string()).unwrap();
        // The shell takes the word `get` for a script in its directory.
        std::os::unix::fs::symlink("/bin/sh", dir.path().join("docker-credential-test")).unwrap();
        let variables = vec![("HOME", dir.path()), ("PATH", dir.path())];
        let sources = PackageSources::new(dir.path().join("cache"), None).with_variables(variables);
        let session = ToolSession::open(&sources, CacheLane::RESOLVING, &|_| {}).await.unwrap();
        let helper = r#"read -r server; echo "{\"Username\": \"me\", \"Secret\": \"for $server\"}""#;
        write(&session.lane.work().join("get"), helper).unwrap();

        let copy = config_with_login(&session, "", Vec::new()).await.unwrap().unwrap().join(CONFIG_FILE);
        let copy: Value = serde_json::from_slice(&std::fs::read(copy).unwrap()).unwrap();
        let login = json!({"auth": BASE64.encode(b"me:for https://index.docker.io/v1/")});
        assert_eq!(copy["auths"], json!({"https://index.docker.io/v1/": login, "nas:5000": {}}));
        assert_eq!(config_with_login(&session, "other.example", Vec::new()).await, Ok(None));
    }
}
