# Builds a container's root file system from the host's binaries and the pod's volumes, then runs COMMAND in it as
# USER. Must be called in the pod's network namespace and in a new mount namespace.
#
#   container-init.sh ROOT PROGRAMS DNS_CONFIG_DIR READONLY USER GROUP CAPABILITIES [VOLUME=PATH...] -- COMMAND...
set -eu
root=$1 programs=$2 dns_config=$3 readonly=$4 user=$5 group=$6 capabilities=$7
shift 7
mount --make-rprivate /
mount -t tmpfs -o mode=755 tmpfs "$root"
shared='usr proc sys dev'
case $* in
# Copy /etc if a volume is mounted under it, so that the mount point is not created on the host.
*=/etc/*) cp -a /etc "$root/etc" ;;
*) shared="$shared etc" ;;
esac
for dir in $shared; do
    mkdir "$root/$dir"
    mount --rbind "/$dir" "$root/$dir"
done
for link in bin sbin lib lib64; do
    [ -e "/$link" ] && ln -s "usr/$link" "$root/$link"
done
mkdir "$root/programs" "$root/run" "$root/var"
mount --bind "$programs" "$root/programs"
for file in hosts resolv.conf nsswitch.conf; do
    mount --bind "$dns_config/$file" "$root/etc/$file"
done
while [ "$1" != -- ]; do
    mkdir -p "$root${1#*=}"
    mount --bind "${1%%=*}" "$root${1#*=}"
    shift
done
shift
[ "$readonly" = true ] && mount -o remount,ro "$root"
exec chroot "$root" setpriv --reuid "$user" --regid "$group" --clear-groups --inh-caps "$capabilities" \
    --bounding-set "$capabilities" --no-new-privs "$@"
