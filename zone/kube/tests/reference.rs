//! Generates `docs/reference/torii-kube.md` with the same code as the reference of `torii`.

use torii_testing::{cli_reference, reference_page};

const INTRODUCTION: &str = "\
# torii-kube CLI

This page lists the commands of `torii-kube`. The Helm chart runs this binary and sets its flags, so most installations only
need the [Helm values](helm-values.md). The Variable column names the environment variable that sets a flag.";

#[test]
fn page_is_up_to_date() {
    let mut command = torii_kube::command();
    command.build();
    let sections = cli_reference::sections(&command, &[], "");
    reference_page::check("torii-kube.md", &[INTRODUCTION.to_owned(), sections]);
}
