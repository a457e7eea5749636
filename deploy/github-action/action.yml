name: Quorate
description: Notarize artifacts in a Quorate ledger, or stop the job unless they pass a gate policy
inputs:
  command:
    description: Either gate, which needs the role reader, or notarize, which needs the role builder
    required: true
  artifacts:
    description: One artifact per line, as the quorate command takes it. A line may be a file pattern, such as dist/*.deb
    required: true
  endpoints:
    description: Comma-separated URLs of the nodes
    required: true
  cacert:
    description: Path of the cluster's CA certificate
    required: true
  policy:
    description: Comma-separated paths of trust policies, including that of _system
    required: true
  ledger:
    description: The ledger, unless the gate policy names it
  gate:
    description: For gate, the path of the gate policy
  break-glass:
    description: For gate, the reason for passing everything that is not proven to be untrusted
  sbom:
    description: For notarize, the path of an SBOM to attach
  attributes:
    description: For notarize, one NAME=VALUE per line
  api-key:
    description: An API key to use instead of the job's OIDC token
  binary:
    description: Path of the quorate command. By default it is taken from PATH, or else compiled from this action's source
runs:
  using: composite
  steps:
    # Inputs reach the script only as environment variables, so the shell never parses them.
    - shell: bash
      env:
        INPUT_COMMAND: ${{ inputs.command }}
        INPUT_ARTIFACTS: ${{ inputs.artifacts }}
        INPUT_GATE: ${{ inputs.gate }}
        INPUT_SBOM: ${{ inputs.sbom }}
        INPUT_ATTRIBUTES: ${{ inputs.attributes }}
        INPUT_BINARY: ${{ inputs.binary }}
        QUORATE_ENDPOINTS: ${{ inputs.endpoints }}
        QUORATE_CACERT: ${{ inputs.cacert }}
        QUORATE_POLICY: ${{ inputs.policy }}
        QUORATE_LEDGER: ${{ inputs.ledger }}
        QUORATE_BREAK_GLASS: ${{ inputs.break-glass }}
        QUORATE_API_KEY: ${{ inputs.api-key }}
      run: bash "$GITHUB_ACTION_PATH/run.sh"
