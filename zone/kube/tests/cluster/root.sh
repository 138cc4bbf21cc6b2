# Becomes a container's process: a root folder with this machine's programs, the pod's volumes, a user, and nothing else to
# write to. Called in the network namespace of the pod, with a mount namespace of its own:
#   root.sh ROOT PROGRAMS NAMES READONLY USER GROUP CAPABILITIES [VOLUME=PATH…] -- COMMAND…
set -eu
root=$1 programs=$2 names=$3 readonly=$4 user=$5 group=$6 capabilities=$7
shift 7
mount --make-rprivate /
mount -t tmpfs -o mode=755 tmpfs "$root"
shared='usr proc sys dev'
case $* in
# A volume needs a folder to be mounted on, which must not be made in the machine's own /etc.
*=/etc/*) cp -a /etc "$root/etc" ;;
*) shared="$shared etc" ;;
esac
for folder in $shared; do
    mkdir "$root/$folder"
    mount --rbind "/$folder" "$root/$folder"
done
for link in bin sbin lib lib64; do
    [ -e "/$link" ] && ln -s "usr/$link" "$root/$link"
done
mkdir "$root/programs" "$root/run" "$root/var"
mount --bind "$programs" "$root/programs"
for file in hosts resolv.conf nsswitch.conf; do
    mount --bind "$names/$file" "$root/etc/$file"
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
