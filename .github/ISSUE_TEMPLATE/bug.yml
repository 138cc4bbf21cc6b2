name: Bug report
description: Report incorrect behavior in a gateway, a control plane or the CLI
labels: [bug]
body:
  - type: textarea
    id: description
    attributes:
      label: Description
      description: What happened, and what did you expect?
    validations:
      required: true
  - type: textarea
    id: reproduction
    attributes:
      label: Steps to reproduce
      description: A minimal set of files and commands. `torii translate` and `torii explain` work without a control plane. Remove tokens and keys.
      render: console
    validations:
      required: true
  - type: textarea
    id: logs
    attributes:
      label: Status and logs
      description: The output of `torii status` and the relevant log lines.
      render: text
  - type: input
    id: versions
    attributes:
      label: Versions
      description: The output of `torii version`, the Envoy version, and the Kuma version if you use Kuma.
    validations:
      required: true
