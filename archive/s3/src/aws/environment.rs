//! The variables, and the profile that they select in the shared files. An empty value counts as absent.
//!
//! [`parse`] has the syntax of `~/.aws/config` and `~/.aws/credentials`.

use std::{collections::BTreeMap, fs, path::PathBuf};

use crate::settings::is_true;

const DEFAULT_PROFILE: &str = "default";

/// It has no `Debug` implementation, because it holds secrets.
pub(super) struct Environment {
    pub(super) variables: BTreeMap<String, String>,
    pub(super) profile: String,
    /// The profile in the configuration file.
    pub(super) config: Section,
    /// The profile in the credentials file, which takes precedence.
    pub(super) credentials: Section,
    /// The endpoints of single services.
    pub(super) services: Section,
}

impl Environment {
    pub(super) fn read(mut variables: BTreeMap<String, String>) -> Result<Self, String> {
        variables.retain(|_, value| !value.is_empty());
        let named = variables.get("AWS_PROFILE").or(variables.get("AWS_DEFAULT_PROFILE"));
        let profile = named.map_or(DEFAULT_PROFILE, String::as_str).to_owned();
        let config_file = File::read(&variables, "AWS_CONFIG_FILE", "~/.aws/config")?;
        let credentials_file = File::read(&variables, "AWS_SHARED_CREDENTIALS_FILE", "~/.aws/credentials")?;
        let config = config_file.section(|heading| {
            is_heading(heading, "profile", &profile) || (heading == DEFAULT_PROFILE && heading == profile)
        })?;
        let credentials = credentials_file.section(|heading| heading == profile)?;
        if named.is_some() && config.is_none() && credentials.is_none() {
            return Err(format!(
                "the profile {profile} (AWS_PROFILE) is neither in {} nor in {}",
                config_file.path.display(),
                credentials_file.path.display()
            ));
        }
        let [config, credentials] = [config, credentials].map(Option::unwrap_or_default);
        let mut found = Self { variables, profile, config, credentials, services: Section::new() };
        if let Some(name) = found.setting("services") {
            let services = config_file.section(|heading| is_heading(heading, "services", name))?;
            found.services = services
                .ok_or_else(|| format!("{} has no section [services {name}]", config_file.path.display()))?;
        }
        Ok(found)
    }

    pub(super) fn variable(&self, name: &str) -> Option<&str> {
        self.variables.get(name).map(String::as_str)
    }

    /// A setting of the profile.
    pub(super) fn setting(&self, name: &str) -> Option<&str> {
        self.credentials.get(name).or(self.config.get(name)).map(String::as_str)
    }

    /// The variable `AWS_NAME`, or else the setting `name`.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.variable(&format!("AWS_{}", name.to_ascii_uppercase())).or_else(|| self.setting(name))
    }

    pub(super) fn is_on(&self, name: &str) -> bool {
        self.get(name).is_some_and(is_true)
    }

    pub(super) fn region(&self) -> Option<&str> {
        self.variable("AWS_REGION").or(self.variable("AWS_DEFAULT_REGION")).or(self.setting("region"))
    }
}

fn is_heading(heading: &str, kind: &str, name: &str) -> bool {
    shlex::split(heading).is_some_and(|words| words == [kind, name])
}

struct File {
    path: PathBuf,
    text: String,
}

impl File {
    fn read(variables: &BTreeMap<String, String>, variable: &str, default: &str) -> Result<Self, String> {
        let name = variables.get(variable).map_or(default, String::as_str);
        let path = match (name.strip_prefix("~/"), variables.get("HOME")) {
            (Some(rest), Some(home)) => PathBuf::from(home).join(rest),
            (Some(_), None) => return Ok(Self { path: name.into(), text: String::new() }),
            (None, _) => PathBuf::from(name),
        };
        // As for the AWS CLI, a home directory that a service cannot enter has no files.
        let text = if path.is_file() { fs::read_to_string(&path) } else { Ok(String::new()) };
        Ok(Self { text: text.map_err(|error| format!("{}: {error}", path.display()))?, path })
    }

    fn section(&self, is_wanted: impl Fn(&str) -> bool) -> Result<Option<Section>, String> {
        let sections =
            parse(&self.text).map_err(|line| format!("{}: line {line} is malformed", self.path.display()))?;
        let mut parts = sections.into_iter().filter(|(heading, _)| is_wanted(heading)).peekable();
        let exists = parts.peek().is_some();
        Ok(exists.then(|| parts.flat_map(|(_, part)| part).filter(|(_, value)| !value.is_empty()).collect()))
    }
}

/// A setting that is indented below `s3 =` has a name such as `s3.endpoint_url`.
pub(super) type Section = BTreeMap<String, String>;

/// Returns each section with its heading, or the number of a malformed line. The line itself may hold a secret.
pub(super) fn parse(text: &str) -> Result<Vec<(&str, Section)>, usize> {
    let mut sections: Vec<(&str, Section)> = Vec::new();
    // The name and indentation of the last setting that is not nested.
    let mut outer: Option<(String, usize)> = None;
    for (number, whole) in (1_usize..).zip(text.trim_start_matches('\u{feff}').lines()) {
        let (line, indentation) = (whole.trim(), whole.len() - whole.trim_start().len());
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        let parent = outer.as_ref().filter(|(_, depth)| indentation > *depth).map(|(name, _)| name.clone());
        if parent.is_none()
            && let Some(rest) = line.strip_prefix('[')
        {
            sections.push((rest.split_once(']').ok_or(number)?.0, Section::new()));
            outer = None;
            continue;
        }
        let (_, section) = sections.last_mut().ok_or(number)?;
        if let Some(value) =
            parent.as_ref().and_then(|name| section.get_mut(name)).filter(|it| !it.is_empty())
        {
            value.extend(["\n", line]);
            continue;
        }
        let (name, value) = line.split_once(['=', ':']).ok_or(number)?;
        let mut name = name.trim_end().to_ascii_lowercase();
        match parent {
            Some(parent) => name = format!("{parent}.{name}"),
            None => outer = Some((name.clone(), indentation)),
        }
        section.insert(name, value.trim_start().to_owned());
    }
    Ok(sections)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_nested_or_continued_by_their_indentation() {
        let text = "; note\r\n[a] # note\r\n  Key = x=#y\r\n  s3 =\r\n    url = http://h\r\n  long: one\r\n    two\r\n[b]\r\n";
        let section = [("key", "x=#y"), ("s3", ""), ("s3.url", "http://h"), ("long", "one\ntwo")];
        let section = section.map(|(name, value)| (name.to_owned(), value.to_owned()));
        assert_eq!(parse(text), Ok(vec![("a", section.into()), ("b", Section::new())]));
        for (text, line) in [("key = x", 1), ("[a]\n\nsecret", 3), ("[a", 1)] {
            assert_eq!(parse(text), Err(line));
        }
    }
}
