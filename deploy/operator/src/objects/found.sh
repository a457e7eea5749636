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
  # The cluster gets the operator's recovery key, whose secret has never been on this volume. Images of release 0.3.0 and earlier
  # may write no such line.
  path=founding/cluster/node-1/cluster.toml
  if generated=$(grep '^recovery_key = ' $path); then
    file=$(cat $path)
    printf '%srecovery_key = "%s"%s\n' "${file%%"$generated"*}" "$RECOVERY_KEY" "${file#*"$generated"}" >$path
  fi
  mv founding/cluster/client/*.policy founding/cluster/node-1
  sync -f .
  mv founding/cluster/node-1 node
fi
# The operator provides certificates and API keys. Nobody is to have those that were made here.
rm -rf founding node/tls
cd node
sync -f .
{
  grep -m 1 '^id = ' cluster.toml
  grep -x '\[hardening\]' cluster.toml || true
  echo ---; cat default.policy; echo ---; cat _system.policy
} >/dev/termination-log
