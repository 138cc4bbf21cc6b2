//! `torii context show`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::{ConnectionFlags, ContextFile, ControlPlaneTarget};

use super::FileFlag;

/// Show what commands would talk to, without the token
#[derive(Args, Debug)]
pub(super) struct Show {
    /// Name of the context; the current one without it
    #[arg(id = "context", value_name = "NAME")]
    pub(super) name: Option<String>,

    #[command(flatten)]
    pub(super) file: FileFlag,
}

impl Show {
    pub(super) fn run(&self) -> Result<String, Failure> {
        let flags = self.flags();
        let target = ControlPlaneTarget::resolve(&flags)?;
        let path = flags.path();
        let file = ContextFile::load(&path).unwrap_or_default();
        let name = file.choose(flags.context.as_deref(), &path);
        let name = name.map_or("none", |(name, _)| name);
        let mut text = format!("context    {name}\nfile       {}\n", path.display());
        for address in &target.addresses {
            text.push_str(&format!(
                "address    {}\n",
                address.to_string().trim_end_matches('/')
            ));
        }
        let known = |known: bool| if known { "yes" } else { "no" };
        text.push_str(&format!("ca         {}\n", known(!target.ca.is_empty())));
        text.push_str(&format!("token      {}\n", known(target.token.is_some())));
        let variables = flags.variables();
        if self.name.is_none() && !variables.is_empty() {
            text.push_str(&format!("set by     {}\n", variables.join(", ")));
        }
        Ok(text)
    }

    /// Flags by which a command would find the same: what is named outranks the environment.
    fn flags(&self) -> ConnectionFlags {
        let environment = ConnectionFlags::of_environment();
        if self.name.is_none() && self.file.config_file == environment.config_file {
            return environment;
        }
        ConnectionFlags {
            config_file: Some(self.file.path()),
            context: self.name.clone().or(environment.context),
            ..ConnectionFlags::default()
        }
    }
}
