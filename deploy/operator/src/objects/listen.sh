# The address to listen on. [::] also accepts IPv4, but cannot be bound on machines that have IPv6 disabled.
case "$POD_IPS" in
  *:*) any='[::]' ;;
  *) any=0.0.0.0 ;;
esac
