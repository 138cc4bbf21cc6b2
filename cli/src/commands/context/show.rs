//! `torii context show`.

use clap::Args;

use crate::error::Failure;
use torii_client::context::{ConnectionFlags, ContextFile, ControlPlaneTarget};

use super::FileFlag;

/// Show a context's connection settings, without the token
#[derive(Args, Debug)]
#[command(after_help = "Examples:\n  torii context show\n  torii context show east")]
pub(super) struct Show {
    /// Name of the context [default: the current context]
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
        let name = file.select(flags.context.as_deref(), &path);
        let name = name.map_or("none", |(name, _)| name);
        let mut text = format!("context    {name}\nfile       {}\n", path.display());
        for address in &target.addresses {
            text.push_str(&format!(
                "address    {}\n",
                address.to_string().trim_end_matches('/')
            ));
        }
        let yes_no = |present: bool| if present { "yes" } else { "no" };
        text.push_str(&format!("ca         {}\n", yes_no(!target.ca.is_empty())));
        text.push_str(&format!("token      {}\n", yes_no(target.token.is_some())));
        let variables = flags.variables();
        if self.name.is_none() && !variables.is_empty() {
            text.push_str(&format!("set by     {}\n", variables.join(", ")));
        }
        Ok(text)
    }

    /// Returns the connection flags that select this context. An explicit name or file overrides
    /// the environment.
    fn flags(&self) -> ConnectionFlags {
        let environment = ConnectionFlags::from_env();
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
