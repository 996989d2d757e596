//! The requirements that tests may declare, and how to probe this machine for them. `xtask` compiles this file too.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Command;
use std::sync::LazyLock;

/// Each requirement that Debian has packages for, with those packages.
pub(crate) const PACKAGED: &[(&str, &str)] = &[
    ("/boot/vmlinuz-*", "linux-image-cloud-amd64"),
    ("/usr/bin/python3", "python3"),
    ("/usr/include/glog/logging.h", "libgoogle-glog-dev"),
    ("/usr/lib/galera/libgalera_smm.so", "galera-4"),
    ("/usr/lib/postgresql/*/bin/initdb", "postgresql"),
    ("/usr/lib/python3/dist-packages/pythonjsonlogger/__init__.py", "python3-pythonjsonlogger"),
    ("/usr/lib/python3/dist-packages/structlog/__init__.py", "python3-structlog"),
    ("/usr/lib/rabbitmq/bin/rabbitmq-server", "rabbitmq-server"),
    ("/usr/sbin/nginx", "nginx"),
    ("/usr/share/gocode/src/github.com/sirupsen/logrus/go.mod", "golang-github-sirupsen-logrus-dev"),
    ("/usr/share/gocode/src/go.uber.org/zap/go.mod", "golang-go.uber-zap-dev"),
    ("/usr/share/java/jackson-databind.jar", "libjackson2-databind-java"),
    ("/usr/share/java/log4j-core.jar", "liblog4j2-java"),
    ("/usr/share/java/zookeeper.jar", "zookeeper"),
    ("/usr/share/nodejs/winston/package.json", "node-winston"),
    ("aarch64-linux-gnu-gcc", "gcc-aarch64-linux-gnu libc6-dev-arm64-cross"),
    ("buildah", "buildah"),
    ("c++", "g++"),
    ("cc", "gcc"),
    ("chromedriver", "chromium chromium-driver"),
    ("curl", "curl"),
    ("dig", "bind9-dnsutils"),
    ("docker", "docker.io"),
    ("docker-registry", "docker-registry"),
    ("dockerd", "docker.io"),
    ("etcd", "etcd-server"),
    ("etcdctl", "etcd-client"),
    ("gdb", "gdb"),
    ("git", "git"),
    ("go", "golang-go"),
    ("gosu", "gosu"),
    ("htpasswd", "apache2-utils"),
    ("ip", "iproute2"),
    ("java", "default-jdk-headless"),
    ("javac", "default-jdk-headless"),
    ("mariadbd", "mariadb-server-core mariadb-client-core"),
    ("mke2fs", "e2fsprogs"),
    ("mkfs.btrfs", "btrfs-progs"),
    ("mkfs.xfs", "xfsprogs"),
    ("munged", "munge"),
    ("musl-gcc", "musl-tools"),
    ("nats-server", "nats-server"),
    ("nft", "nftables"),
    ("node", "nodejs"),
    ("openssl", "openssl"),
    ("perl", "perl"),
    ("postgres|/usr/lib/postgresql/*/bin/postgres", "postgresql"),
    ("patch", "patch"),
    ("patroni", "patroni python3-etcd"),
    ("python3", "python3"),
    ("qemu-aarch64", "qemu-user"),
    ("qemu-system-x86_64", "qemu-system-x86"),
    ("redis-server", "redis-server"),
    ("sbatch", "slurm-client"),
    ("script", "bsdutils"),
    ("skopeo", "skopeo"),
    ("slurmctld", "slurmctld"),
    ("slurmd", "slurmd"),
    ("ssh", "openssh-client"),
    ("ssh-keygen", "openssh-client"),
    ("sshd", "openssh-server"),
    ("static-libc", "libc6-dev"),
    ("strace", "strace"),
    ("tmux", "tmux"),
    ("tshark", "tshark"),
];

/// Each other requirement, with the way to meet it.
pub(crate) const OTHERS: &[(&str, &str)] = &[
    ("$ANTITHESIS_SDKS", "install the SDKs as .ci/run does, and set the variable to their folder"),
    ("$CURRENT_RUNTIMES", "install Go, Node.js, Python and Java as .ci/run does, and set the variable to their prefix"),
    ("$CURRENT_SERVERS", "install PostgreSQL and Redis as .ci/run does, and set the variable to their prefix"),
    ("$MYSQLD", "install conda-forge's mysql-server, and set the variable to its mysqld"),
    ("actionlint", "install conda-forge's actionlint"),
    ("docker-compose", "install conda-forge's docker-compose"),
    ("fuse", "make /dev/fuse readable and writable"),
    ("kube-apiserver", "install conda-forge's kubernetes-server"),
    ("kube-controller-manager", "install conda-forge's kubernetes-server"),
    ("kubectl", "install conda-forge's kubernetes-client"),
    ("mongod", "install conda-forge's mongodb"),
    ("ptrace", "set the sysctl kernel.yama.ptrace_scope to 0"),
    ("root", "run the tests as root"),
    ("userns", "allow unprivileged user namespaces; see `duress doctor`"),
    ("x86_64", "use an x86-64 machine"),
    ("valkey-server", "install conda-forge's valkey-server"),
];

/// Names the missing requirements. Cargo rebuilds the tests that have requirements when its value changes.
pub(crate) const MISSING_VARIABLE: &str = "DURESS_TEST_MISSING";

static IS_ROOT: LazyLock<bool> =
    LazyLock::new(|| Command::new("id").arg("-u").output().is_ok_and(|id| id.stdout == b"0\n"));

/// Mounting `/proc` detects systems such as Ubuntu 24.04, which allow a user namespace but grant no
/// capabilities in it.
static HAS_NAMESPACES: LazyLock<bool> = LazyLock::new(|| {
    let arguments = ["--map-root-user", "--net", "--pid", "--fork", "--mount-proc", "true"];
    Command::new("unshare").args(arguments).output().is_ok_and(|unshare| unshare.status.success())
});

pub(crate) fn is_met(requirement: &str) -> bool {
    requirement.split('|').any(|alternative| match alternative {
        "root" => *IS_ROOT,
        "userns" => *HAS_NAMESPACES,
        "fuse" => can_open("/dev/fuse"),
        "ptrace" => can_trace(),
        "x86_64" => cfg!(target_arch = "x86_64"),
        // A minimal Debian has the interpreter without its standard modules.
        "perl" => Command::new("perl").args(["-MTime::HiRes", "-e1"]).output().is_ok_and(|perl| perl.status.success()),
        // The compiler prints the bare name of a file that it cannot find.
        "static-libc" => {
            Command::new("cc").arg("-print-file-name=libc.a").output().is_ok_and(|cc| cc.stdout.starts_with(b"/"))
        }
        variable if variable.starts_with('$') => std::env::var_os(&variable[1..]).is_some(),
        path if path.starts_with('/') => is_readable(path),
        program => is_installed(program),
    })
}

fn can_open(device: &str) -> bool {
    File::options().read(true).write(true).open(device).is_ok()
}

fn can_trace() -> bool {
    match fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").as_deref().map(str::trim) {
        Ok("0") | Err(_) => cfg!(target_os = "linux"),
        Ok("1" | "2") => *IS_ROOT,
        Ok(_) => false,
    }
}

fn is_installed(program: &str) -> bool {
    which::which(program).or_else(|_| which::which_in(program, Some("/usr/sbin:/sbin"), "/")).is_ok()
}

fn is_readable(pattern: &str) -> bool {
    let mut matches = vec![PathBuf::from("/")];
    for component in pattern.split('/') {
        matches = match component.strip_suffix('*') {
            None => matches.iter().map(|parent| parent.join(component)).collect(),
            Some(prefix) => {
                let entries = matches.iter().flat_map(fs::read_dir).flatten().flatten();
                entries
                    .filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix))
                    .map(|entry| entry.path())
                    .collect()
            }
        };
    }
    matches.iter().any(|path| File::open(path).is_ok())
}
