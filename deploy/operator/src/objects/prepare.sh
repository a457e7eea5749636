# Runs before each start of a member's Pod. The first time, it makes the member's keys and joins the cluster.
cd /var/lib/quorate
# Kubernetes may have opened every file to the group, and a node refuses such keys.
[ ! -d node ] || chmod -R go= node
if [ ! -d node ] || [ -e node/joining ]; then
  if [ ! -e /etc/quorate/invitation/file ]; then
    echo "this volume holds no node, and there is no invitation for it: if its data is lost, put its id into spec.replace" >&2
    exit 1
  fi
  rm -rf node.joining
  quorate join --quiet --invite /etc/quorate/invitation/file --dir node
fi
# The last three addresses are those of [listen]. Images need not have sed.
rest=
for _ in http peer client; do
  rest="$any${CONFIG##*0.0.0.0}$rest"
  CONFIG="${CONFIG%0.0.0.0*}"
done
printf '%s' "$CONFIG$rest" >node/quorate.toml
