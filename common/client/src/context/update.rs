//! Locked updates of the context file.

use std::fs::{self, File};
use std::path::Path;

use torii_auth::TrustBundle;

use super::{Context, ContextError, ContextFile, RedactedString};

impl ContextFile {
    /// Adds a context to the file at `path`, creating the file if needed. The context becomes
    /// current if no other is.
    ///
    /// Returns `false` and changes nothing if the name belongs to a context with different
    /// addresses, because its token may still be needed.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written.
    pub fn add(path: &Path, name: &str, context: &Context) -> Result<bool, ContextError> {
        Self::update(path, |file| {
            if file
                .contexts
                .get(name)
                .is_some_and(|old| !old.has_same_addresses(context))
            {
                return Ok(false);
            }
            file.contexts.insert(name.to_owned(), context.clone());
            file.current.get_or_insert_with(|| name.to_owned());
            Ok(true)
        })
    }

    /// Adds a context and returns its name: `name`, or else `name-2`, `name-3` and so on. It replaces
    /// only a context with the same addresses, because another one's token may still be needed.
    pub fn insert_renaming(&mut self, name: &str, context: Context) -> String {
        let mut unique = name.to_owned();
        let mut number = 1;
        let is_other = |old: &Context| !old.has_same_addresses(&context);
        while self.contexts.get(&unique).is_some_and(is_other) {
            number += 1;
            unique = format!("{name}-{number}");
        }
        self.contexts.insert(unique.clone(), context);
        unique
    }

    /// Replaces the token of the named or current context and returns the context's name.
    ///
    /// # Errors
    /// Fails if the context does not exist or the file cannot be read or written.
    pub fn set_token(
        path: &Path,
        name: Option<&str>,
        token: &RedactedString,
    ) -> Result<String, ContextError> {
        Self::update(path, |file| {
            let name = file.select(name, path)?.0.to_owned();
            if let Some(context) = file.contexts.get_mut(&name) {
                context.token = Some(token.clone());
                context.token_file = None;
            }
            Ok(name)
        })
    }

    /// Stores the trust bundle that a context's control plane reported.
    ///
    /// # Errors
    /// Fails if the context does not exist or the file cannot be read or written.
    pub fn set_trust_bundle(
        path: &Path,
        name: &str,
        bundle: &TrustBundle,
    ) -> Result<(), ContextError> {
        Self::update(path, |file| {
            file.select(Some(name), path)?;
            if let Some(context) = file.contexts.get_mut(name) {
                context.authorities = Some(bundle.clone());
            }
            Ok(())
        })
    }

    /// Sets the current context.
    ///
    /// # Errors
    /// Fails if the context does not exist or the file cannot be read or written.
    pub fn set_current(path: &Path, name: &str) -> Result<(), ContextError> {
        Self::update(path, |file| {
            file.select(Some(name), path)?;
            file.current = Some(name.to_owned());
            Ok(())
        })
    }

    /// Removes a context and its token.
    ///
    /// # Errors
    /// Fails if the context does not exist or the file cannot be read or written.
    pub fn remove(path: &Path, name: &str) -> Result<(), ContextError> {
        Self::update(path, |file| {
            file.select(Some(name), path)?;
            file.contexts.remove(name);
            file.current.take_if(|current| current == name);
            Ok(())
        })
    }

    /// Renames a context.
    ///
    /// # Errors
    /// Fails if the context does not exist, the new name is taken, or the file cannot be read or
    /// written.
    pub fn rename(path: &Path, name: &str, new_name: &str) -> Result<(), ContextError> {
        Self::update(path, |file| {
            let context = file.select(Some(name), path)?.1.clone();
            if file.contexts.contains_key(new_name) {
                return Err(ContextError::Invalid {
                    field: "NEW".to_owned(),
                    reason: format!("context {new_name:?} already exists"),
                });
            }
            file.contexts.remove(name);
            file.contexts.insert(new_name.to_owned(), context);
            if file.current.as_deref() == Some(name) {
                file.current = Some(new_name.to_owned());
            }
            Ok(())
        })
    }

    /// Applies `change` to the file at `path` under an exclusive lock, creating the file if needed.
    ///
    /// # Errors
    /// Fails if the file cannot be read or written or if `change` fails. The file is then
    /// unchanged.
    pub fn update<T, E: From<ContextError>>(
        path: &Path,
        change: impl FnOnce(&mut Self) -> Result<T, E>,
    ) -> Result<T, E> {
        let write_error = |source| ContextError::Write {
            path: path.to_owned(),
            source,
        };
        let dir = path
            .parent()
            .filter(|dir| !dir.as_os_str().is_empty())
            .unwrap_or_else(|| Path::new("."));
        fs::create_dir_all(dir).map_err(write_error)?;
        // Zones that start at the same time add their contexts concurrently.
        let lock = File::open(dir).map_err(write_error)?;
        lock.lock().map_err(write_error)?;
        let mut file = if path.exists() {
            Self::load(path)?
        } else {
            Self::default()
        };
        let before = file.clone();
        let result = change(&mut file)?;
        if file != before {
            file.save(path)?;
        }
        Ok(result)
    }
}

impl Context {
    /// Returns whether both contexts name the same nodes.
    pub fn has_same_addresses(&self, other: &Self) -> bool {
        let addresses = |context: &Self| -> Vec<String> {
            context
                .address
                .iter()
                .chain(&context.addresses)
                .cloned()
                .collect()
        };
        addresses(self) == addresses(other)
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
    fn first_added_context_becomes_current() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("deep/context.yaml");
        assert!(ContextFile::add(&path, "global", &context("https://a:1", "t1")).unwrap());
        assert!(ContextFile::add(&path, "east", &context("https://b:1", "t2")).unwrap());
        let file = ContextFile::load(&path).unwrap();
        assert_eq!(file.current.as_deref(), Some("global"));
        assert_eq!(file.contexts.len(), 2);
    }

    #[test]
    fn add_replaces_context_only_with_same_addresses() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("context.yaml");
        let old = context("https://a:1", "t1");
        let other = context("https://b:1", "t2");
        let renewed = context("https://a:1", "t3");
        assert!(ContextFile::add(&path, "global", &old).unwrap());
        assert!(!ContextFile::add(&path, "global", &other).unwrap());
        assert_eq!(ContextFile::load(&path).unwrap().contexts["global"], old);
        assert!(ContextFile::add(&path, "global", &renewed).unwrap());
        assert_eq!(
            ContextFile::load(&path).unwrap().contexts["global"],
            renewed
        );
    }
    #[test]
    fn set_token_preserves_other_fields() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("context.yaml");
        let new = RedactedString::new("new");
        assert!(ContextFile::set_token(&path, None, &new).is_err());
        for name in ["global", "east"] {
            ContextFile::add(&path, name, &context("https://a:1", "old")).unwrap();
        }
        for (requested, name) in [(None, "global"), (Some("east"), "east")] {
            assert_eq!(
                ContextFile::set_token(&path, requested, &new).unwrap(),
                name
            );
            let renewed = &ContextFile::load(&path).unwrap().contexts[name];
            assert_eq!(renewed, &context("https://a:1", "new"));
        }
    }
}
