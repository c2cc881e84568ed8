# Functions that give a set of namespaces its own cgroups, below the caller's so that its limits still apply.
# They require cgroup v1, with or without the unified hierarchy next to it.

cgroup_folder() { # the mount point for the controllers $1
  local name=${1#name=}
  echo "/sys/fs/cgroup/${name:-unified}"
}

enter_cgroups() { # move this shell into child cgroups named $1
  local cgroups controllers path folder
  cgroups=$(cat /proc/self/cgroup) # read once, because every move changes the file
  while IFS=: read -r _ controllers path; do
    folder=$(cgroup_folder "$controllers")$path/$1
    mkdir -p "$folder"
    if [ "$controllers" = cpuset ]; then
      cat "$folder/../cpuset.cpus" >"$folder/cpuset.cpus"
      cat "$folder/../cpuset.mems" >"$folder/cpuset.mems"
    fi
    # On a busy machine, the whole group would otherwise get the CPU share of a single process.
    [ ! -e "$folder/cpu.shares" ] || echo 8192 >"$folder/cpu.shares"
    echo "$BASHPID" >"$folder/cgroup.procs"
  done <<<"$cgroups"
}

mount_cgroups() { # expose only the cgroups of this cgroup namespace
  local controllers folder
  mount -t tmpfs cgroup /sys/fs/cgroup
  while IFS=: read -r _ controllers _; do
    folder=$(cgroup_folder "$controllers")
    mkdir "$folder"
    if [ "$controllers" ]; then mount -t cgroup -o "$controllers" cgroup "$folder"; else mount -t cgroup2 cgroup "$folder"; fi
  done </proc/self/cgroup
}

remove_cgroups() { # remove the empty cgroups named $1
  find /sys/fs/cgroup -depth -path "*/$1*" -type d -exec rmdir {} + 2>/dev/null || true
}
