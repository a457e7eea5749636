# Jobs that notarize artifacts, or stop a pipeline unless they pass a gate policy. Extend one of them, as docs/ci.md shows.
# Grant the job the role builder to notarize, or reader for a gate.
# Values reach the script only as environment variables, so the shell never parses them.

.quorate:
  image:
    name: $QUORATE_IMAGE
    entrypoint: [""]
  id_tokens:
    QUORATE_ID_TOKEN:
      aud: $QUORATE_AUDIENCE
  script:
    - |
      set -eu
      QUORATE_CONFIG="$(mktemp -d)/contexts.toml"
      export QUORATE_CONFIG
      trap 'rm -rf "${QUORATE_CONFIG%/*}"' EXIT
      case "$QUORATE_COMMAND" in
        gate) set -- authenticate "--gate=${QUORATE_GATE:?set it to the path of the gate policy}" ;;
        notarize) set -- notarize "--attr=commit=$CI_COMMIT_SHA" "--attr=run=$CI_JOB_URL" ${QUORATE_SBOM:+"--sbom=$QUORATE_SBOM"} ;;
        *) echo "QUORATE_COMMAND must be gate or notarize" >&2; exit 2 ;;
      esac
      # A gate goes on without a login, so that report mode and break-glass work while the cluster is down. It then fails closed.
      quorate login --quiet </dev/null || [ "$QUORATE_COMMAND" = gate ]
      # The list is split at line ends and matched against file names, but never evaluated.
      IFS='
      '
      # shellcheck disable=SC2086
      quorate "$@" -- ${QUORATE_ARTIFACTS:?set it to one artifact per line} </dev/null

.quorate-gate:
  extends: .quorate
  variables:
    QUORATE_COMMAND: gate

.quorate-notarize:
  extends: .quorate
  variables:
    QUORATE_COMMAND: notarize
