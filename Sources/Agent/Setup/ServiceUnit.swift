import Glibc
import PatinaIO
import PatinaTrust

/// The systemd unit that `patina init` writes for the agent.
enum ServiceUnit {
    /// Used on hosts without the package.
    static let path = "/etc/systemd/system/patina.service"

    /// Whether this host was started by systemd (sd_booted(3)).
    static var isUsed: Bool { Files.isDirectory("/run/systemd/system") }

    static var exists: Bool {
        ["/etc", "/run", "/usr/local/lib", "/usr/lib", "/lib"].contains { Files.exists("\($0)/systemd/system/patina.service") }
    }

    /// Enables the unit and starts it.
    ///
    /// - Parameter restarts: also if it runs, as the package's standalone agent does.
    static func start(restarts: Bool, timeout: Duration) throws(SetupError) {
        for arguments in [["daemon-reload"], ["enable", "patina"], [restarts ? "restart" : "start", "patina"]] {
            let process = try? spawnProcess("systemctl", arguments, environment: Environment.variables, output: STDERR_FILENO)
            guard let process, waitForProcess(process, atMost: timeout).status == 0 else {
                throw SetupError(
                    "this host has joined, but `systemctl \(arguments.joined(separator: " "))` failed: see `journalctl -u patina`")
            }
        }
    }

    /// The restart policy and the timeouts are those of `packaging/systemd/patina.service`, which explains them.
    static func text(program: String, configuration: String, user: String) -> String {
        """
        # Written by `patina init`. Remove it when you install the package, which has its own unit.
        [Unit]
        Description=Patina agent
        Wants=network-online.target
        After=network-online.target
        StartLimitIntervalSec=0

        [Service]
        Type=notify
        User=\(user)
        ExecStart=\(word(program)) agent --config \(word(configuration))
        ExecReload=\(word(program)) reload --config \(word(configuration))
        ExecStop=-+/bin/sh -c '[ "$$(systemctl is-system-running)" != stopping ] || exec "$$@"' sh \
        runuser -u \(user) -- \(word(program)) leave --config \(word(configuration))
        Restart=on-failure
        RestartSec=2s
        TimeoutStartSec=15min
        TimeoutStopSec=30s
        WatchdogSec=60s
        KillMode=mixed
        NoNewPrivileges=true
        ProtectSystem=true

        [Install]
        WantedBy=multi-user.target

        """
    }

    /// A path as one word of a command line (systemd.syntax(7)).
    private static func word(_ path: String) -> String {
        "\"" + path.map { $0 == "%" ? "%%" : "\"\\".contains($0) ? "\\\($0)" : "\($0)" }.joined() + "\""
    }
}
