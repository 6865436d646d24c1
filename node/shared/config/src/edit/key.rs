//! The keys of the configuration file, with the flag and the type of each, from the table of settings.

use crate::layer::SettingsLayer;
use clap::{ArgAction, Args, Command};
use rc_node_base::suggest::nearest;
use rc_node_base::switch::parse_switch;
use rc_node_device::policy::LimitKey;
use std::any::TypeId;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ValueKind {
    Text,
    List,
    Number,
    Switch,
    /// A limit of the policy: a number if it looks like one.
    Limit,
}

/// A key of the configuration file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingKey {
    pub(super) path: Vec<String>,
    /// The option that overrides it, up to its value: `--tag`, `--policy=cpu.max`.
    flag: String,
    kind: ValueKind,
}

impl SettingKey {
    /// Finds a key by its name or that of its flag; a limit is `policy.NAME`.
    ///
    /// # Errors
    /// There is no such key.
    pub fn find(name: &str) -> Result<Self, String> {
        if let Some(limit) = name.strip_prefix("policy.").or(LimitKey::from_word(name).is_ok().then_some(name)) {
            let limit = LimitKey::from_word(limit).map_err(|error| error.to_string())?.word();
            let path = std::iter::once("policy").chain(limit.split('.')).map(str::to_owned).collect();
            return Ok(Self { path, flag: format!("--policy={limit}"), kind: ValueKind::Limit });
        }

        let flags = SettingsLayer::augment_args(Command::new("run"));
        let flags = || flags.get_arguments().filter(|flag| flag.get_id() != "policy");
        let key = name.replace('-', "_");
        let long = name.replace('_', "-");
        let Some(flag) = flags().find(|flag| flag.get_id() == key.as_str() || flag.get_long() == Some(long.as_str()))
        else {
            return Err(match (name.split('.').next(), nearest(&key, flags().map(|flag| flag.get_id().as_str()))) {
                (Some("policy"), _) => "name one limit, e.g. policy.battery.min".to_owned(),
                (Some("handlers"), _) => "handlers can be changed only in the file itself".to_owned(),
                (_, Some(meant)) => format!("there is no setting {name:?}; did you mean {meant}?"),
                (_, None) => format!("there is no setting {name:?}"),
            });
        };

        let kind = match flag.get_value_parser().type_id() {
            _ if matches!(flag.get_action(), ArgAction::Append) => ValueKind::List,
            id if id == TypeId::of::<u32>() => ValueKind::Number,
            id if id == TypeId::of::<bool>() => ValueKind::Switch,
            _ => ValueKind::Text,
        };
        Ok(Self { path: vec![flag.get_id().to_string()], flag: format!("--{}", flag.get_long().unwrap_or(name)), kind })
    }

    /// Its name in the file, with dots between the tables.
    #[must_use]
    pub fn name(&self) -> String {
        self.path.join(".")
    }

    /// The limit of the owner's policy that it sets, if any.
    #[must_use]
    pub fn limit(&self) -> Option<LimitKey> {
        LimitKey::from_word(self.name().strip_prefix("policy.")?).ok()
    }

    /// The value that an argument of `rc-node run` gives this setting, if any.
    #[must_use]
    pub fn value_in<'a>(&self, argument: &'a str) -> Option<&'a str> {
        match argument.strip_prefix(&self.flag)? {
            "" => Some("true"),
            rest => rest.strip_prefix('='),
        }
    }

    /// The words of a value as TOML.
    ///
    /// # Errors
    /// They do not have the key's type.
    pub fn to_toml(&self, words: &[String]) -> Result<String, String> {
        match (self.kind, words) {
            (ValueKind::List, _) => {
                let items =
                    words.iter().flat_map(|word| word.split(',')).map(str::trim).filter(|item| !item.is_empty());
                Ok(format!("[{}]", items.map(quoted).collect::<Vec<_>>().join(", ")))
            }
            (ValueKind::Text, [word]) => Ok(quoted(word)),
            (ValueKind::Switch, [word]) => parse_switch(word).map(|is_on| is_on.to_string()),
            (kind, [word]) => match word.trim().parse::<u32>() {
                Ok(number) => Ok(number.to_string()),
                Err(_) if matches!(kind, ValueKind::Limit) => Ok(quoted(word)),
                Err(_) => Err(format!("{word:?} is not a whole number")),
            },
            _ => Err(format!("{} takes one value; quote one that has spaces", self.name())),
        }
    }
}

fn quoted(text: &str) -> String {
    let escaped = |c: char| match c {
        '"' | '\\' => format!("\\{c}"),
        c if c.is_control() => format!("\\u{:04X}", u32::from(c)),
        c => c.to_string(),
    };
    format!("\"{}\"", text.chars().map(escaped).collect::<String>())
}
