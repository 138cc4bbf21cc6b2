//! Changing the context file: a control plane more, another token.

use std::fs::{self, File};
use std::path::Path;

use torii_auth::TrustBundle;

use super::{Context, ContextError, ContextFile, RedactedString};

impl ContextFile {
    /// Adds a context to the file at `path`, which need not exist; it becomes the current one when there is none.
    /// A context of that name for other addresses stays, since somebody may need its token: then the answer is `false`.
    ///
    /// # Errors
    /// When the file cannot be read or written.
    pub fn remember(path: &Path, name: &str, context: &Context) -> Result<bool, ContextError> {
        Self::change(path, |file| {
            if file
                .contexts
                .get(name)
                .is_some_and(|old| !old.same_place(context))
            {
                return Ok(false);
            }
            file.contexts.insert(name.to_owned(), context.clone());
            file.current.get_or_insert_with(|| name.to_owned());
            Ok(true)
        })
    }

    /// Gives the context that is meant by `name`, or by nothing, another token. Returns the context's name.
    ///
    /// # Errors
    /// When there is no such context, or the file cannot be read or written.
    pub fn renew(
        path: &Path,
        name: Option<&str>,
        token: &RedactedString,
    ) -> Result<String, ContextError> {
        Self::change(path, |file| {
            let name = file.choose(name, path)?.0.to_owned();
            if let Some(context) = file.contexts.get_mut(&name) {
                context.token = Some(token.clone());
                context.token_file = None;
            }
            Ok(name)
        })
    }

    /// Keeps what a context's control plane says of its authorities.
    ///
    /// # Errors
    /// When there is no such context, or the file cannot be read or written.
    pub fn learn(path: &Path, name: &str, authorities: &TrustBundle) -> Result<(), ContextError> {
        Self::change(path, |file| {
            file.choose(Some(name), path)?;
            if let Some(context) = file.contexts.get_mut(name) {
                context.authorities = Some(authorities.clone());
            }
            Ok(())
        })
    }

    /// Makes a context the one that is meant when none is named.
    ///
    /// # Errors
    /// When there is no such context, or the file cannot be read or written.
    pub fn make_current(path: &Path, name: &str) -> Result<(), ContextError> {
        Self::change(path, |file| {
            file.choose(Some(name), path)?;
            file.current = Some(name.to_owned());
            Ok(())
        })
    }

    /// Takes a context out, with its token.
    ///
    /// # Errors
    /// When there is no such context, or the file cannot be read or written.
    pub fn forget(path: &Path, name: &str) -> Result<(), ContextError> {
        Self::change(path, |file| {
            file.choose(Some(name), path)?;
            file.contexts.remove(name);
            file.current.take_if(|current| current == name);
            Ok(())
        })
    }

    /// Gives a context another name.
    ///
    /// # Errors
    /// When there is no such context, the new name is taken, or the file cannot be read or written.
    pub fn rename(path: &Path, name: &str, new: &str) -> Result<(), ContextError> {
        Self::change(path, |file| {
            let context = file.choose(Some(name), path)?.1.clone();
            if file.contexts.contains_key(new) {
                return Err(ContextError::Invalid {
                    field: "NEW".to_owned(),
                    reason: format!("there is a context {new:?} already"),
                });
            }
            file.contexts.remove(name);
            file.contexts.insert(new.to_owned(), context);
            if file.current.as_deref() == Some(name) {
                file.current = Some(new.to_owned());
            }
            Ok(())
        })
    }

    /// Changes the file at `path`, which need not exist, while nobody else does.
    ///
    /// # Errors
    /// When the file cannot be read or written, and what `change` says: then it stays as it is.
    pub fn change<T, E: From<ContextError>>(
        path: &Path,
        change: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let failed = |source| ContextError::Write {
            path: path.to_owned(),
            source,
        };
        let folder = path
            .parent()
            .filter(|folder| !folder.as_os_str().is_empty());
        let folder = folder.unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(folder).map_err(failed)?;
        // Zones that start together add their contexts together: one after the other.
        let lock = File::open(folder).map_err(failed)?;
        lock.lock().map_err(failed)?;
        let mut file = if path.exists() {
            Self::load(path)?
        } else {
            Self::default()
        };
        let before = file.clone();
        let done = change(&mut file)?;
        if file != before {
            file.save(path)?;
        }
        Ok(done)
    }
}

impl Context {
    fn same_place(&self, other: &Self) -> bool {
        let places = |context: &Self| -> Vec<String> {
            context
                .address
                .iter()
                .chain(&context.addresses)
                .cloned()
                .collect()
        };
        places(self) == places(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn context(address: &str, token: &str) -> Context {
        Context {
            address: Some(address.to_owned()),
            token: Some(RedactedString::new(token)),
            ..Context::default()
        }
    }

    #[test]
    fn a_new_context_is_added_and_the_first_is_current() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("deep/context.yaml");
        assert!(ContextFile::remember(&path, "global", &context("https://a:1", "t1")).unwrap());
        assert!(ContextFile::remember(&path, "east", &context("https://b:1", "t2")).unwrap());
        let file = ContextFile::load(&path).unwrap();
        assert_eq!(file.current.as_deref(), Some("global"));
        assert_eq!(file.contexts.len(), 2);
    }

    #[test]
    fn a_context_is_replaced_only_by_one_of_the_same_place() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("context.yaml");
        let (old, other, renewed) = (
            context("https://a:1", "t1"),
            context("https://b:1", "t2"),
            context("https://a:1", "t3"),
        );
        assert!(ContextFile::remember(&path, "global", &old).unwrap());
        assert!(!ContextFile::remember(&path, "global", &other).unwrap());
        assert_eq!(ContextFile::load(&path).unwrap().contexts["global"], old);
        assert!(ContextFile::remember(&path, "global", &renewed).unwrap());
        assert_eq!(
            ContextFile::load(&path).unwrap().contexts["global"],
            renewed
        );
    }
    #[test]
    fn the_context_in_use_gets_another_token_and_keeps_the_rest() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("context.yaml");
        let new = RedactedString::new("new");
        assert!(ContextFile::renew(&path, None, &new).is_err());
        for name in ["global", "east"] {
            ContextFile::remember(&path, name, &context("https://a:1", "old")).unwrap();
        }
        for (meant, name) in [(None, "global"), (Some("east"), "east")] {
            assert_eq!(ContextFile::renew(&path, meant, &new).unwrap(), name);
            let renewed = &ContextFile::load(&path).unwrap().contexts[name];
            assert_eq!(renewed, &context("https://a:1", "new"));
        }
    }
}
