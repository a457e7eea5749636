# Founds a cluster of one member on this volume, and reports what is public about it. It can be run again.
cd /var/lib/quorate
if [ ! -d node ]; then
  # Nothing that an interrupted run left here was ever reported or started.
  rm -rf founding
  mkdir founding
  if [ -n "${BACKUP:-}" ]; then
    set -- backup restore "$BACKUP" --policy /etc/quorate/old/default.policy,/etc/quorate/old/_system.policy
    if [ -n "${BACKUP_IDENTITY:-}" ]; then
      set -- "$@" --identity "$BACKUP_IDENTITY"
    fi
  else
    set -- init
  fi
  quorate "$@" --name "$ORIGIN" --node "1=$HOST" --out founding/cluster >/dev/null
  mv founding/cluster/client/*.policy founding/cluster/node-1
  sync -f .
  mv founding/cluster/node-1 node
fi
# The operator provides certificates and API keys. Nobody is to have those that were made here.
rm -rf founding node/tls
cd node
# A hardened history continues with the operator's recovery key, whose secret has never been on this volume.
if generated=$(grep '^recovery_key = ' cluster.toml); then
  if [ -z "${RECOVERY_KEY:-}" ]; then
    echo "the backup is of a hardened cluster: set spec.hardened to true" >&2
    exit 1
  fi
  file=$(cat cluster.toml)
  printf '%srecovery_key = "%s"%s\n' "${file%%"$generated"*}" "$RECOVERY_KEY" "${file#*"$generated"}" >cluster.new
  sync -f .
  mv cluster.new cluster.toml
fi
sync -f .
{ grep -m 1 '^id = ' cluster.toml; echo ---; cat default.policy; echo ---; cat _system.policy; } >/dev/termination-log
