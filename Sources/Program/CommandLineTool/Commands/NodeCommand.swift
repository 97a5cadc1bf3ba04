import ArgumentParser
import ClusterCore
import ClusterService
import ConnectorCatalog
import ControlAPI
import CoreTypes
import Credentials
import HTTPCalls
import HTTPCore
import JobManagement
import JobsCore
import PathCalls
import Platform
import ProgramRuntime
import WorkerService

/// `weir node`, which runs a cluster node until it is stopped.
struct NodeCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "node",
        abstract: "Run a node of a cluster.",
        discussion: """
            The first node creates a cluster. Other nodes join it through any existing node:

              weir node --data a --listen 127.0.0.1:7401 --http 127.0.0.1:8401
              weir node --data b --join 127.0.0.1:7401
              weir node --data c --join 127.0.0.1:7401

            A cluster of three nodes tolerates the loss of any one. A node that is restarted with the same \
            data directory keeps its identity. When it is ready, it prints a line like

              ready http://127.0.0.1:8401 node 1 at 127.0.0.1:7401
            """
    )

    @Option(
        help: ArgumentHelp(
            "A YAML file that sets these options, such as 'listen: 10.0.0.1:7401'. weir config shows the effective "
                + "settings.",
            valueName: "file"
        )
    )
    var config: String?

    @Option(help: ArgumentHelp("The directory for the node's identity, logs and snapshots.", valueName: "dir"))
    var data = "weir-data"

    @Option(
        help: ArgumentHelp(
            "The address for connections from other nodes. Port 0 selects a free port.",
            valueName: "host:port"
        )
    )
    var listen = "127.0.0.1:0"

    @Option(
        help: ArgumentHelp(
            "The address of the HTTP API and the dashboard. (default: 127.0.0.1:0, or port 8401 if it is free and "
                + "--sql has a fixed port)",
            valueName: "host:port"
        )
    )
    var http: String?

    @Option(
        help: ArgumentHelp(
            "The address for PostgreSQL clients, which use the certificate and the tokens of the HTTP API.",
            valueName: "host:port"
        )
    )
    var sql: String?

    @Option(
        help: ArgumentHelp(
            "The memory that the node, its workers and its SQL process share. (default: the limit of its control "
                + "group, or the available memory)",
            valueName: "size"
        ),
        transform: OptionValue.memory
    )
    var memory: Int64?

    @Option(
        help: ArgumentHelp(
            "The memory for the queries of SQL clients and the views that they read. (default: a quarter of --memory)",
            valueName: "size"
        ),
        transform: OptionValue.memory
    )
    var sqlMemory: Int64?

    @Option(help: ArgumentHelp("The HTTPS certificate and its chain, in PEM format.", valueName: "file"))
    var httpCertificate: String?

    @Option(help: ArgumentHelp("The private key of the HTTPS certificate, in PEM format.", valueName: "file"))
    var httpKey: String?

    @Option(
        help: ArgumentHelp(
            "A file of bearer tokens, one per line. HTTP clients must present one of them.",
            valueName: "file"
        )
    )
    var httpTokens: String?

    @Option(
        help: ArgumentHelp(
            "A group whose members may use the HTTP API and the SQL port if there are no tokens. (default: only the "
                + "node's user and root may)",
            valueName: "name"
        )
    )
    var clientGroup: String?

    @Option(
        help: ArgumentHelp(
            "An additional host name by which clients reach the node, such as that of a proxy. Repeatable.",
            valueName: "name[:port]"
        )
    )
    var httpHost: [String] = []

    @Option(help: ArgumentHelp("Any node of the cluster to join. Repeatable.", valueName: "host:port"))
    var join: [String] = []

    @Option(help: "The join token from 'weir cluster token', to join a secured cluster.")
    var token: String?

    @OptionGroup var formation: FormationOptions

    @Option(
        help: ArgumentHelp(
            "The roles of a new node: a 'voter' may take part in consensus, and a 'worker' runs jobs. (default: "
                + "voter,worker)",
            valueName: "roles"
        ),
        transform: NodeRoles.parse
    )
    var role: NodeRoles?

    @Option(
        help: ArgumentHelp(
            "A node label, such as zone=a, which weir submit --on can select. Repeatable.",
            valueName: "name=value"
        )
    )
    var label: [String] = []

    @Option(
        help: ArgumentHelp(
            "The number of worker processes that this node can run concurrently. Jobs wait if all slots in the cluster "
                + "are in use.",
            valueName: "n"
        )
    )
    var slots = ClusterConfiguration.slotStandardCount

    @Option(
        help: ArgumentHelp(
            "The name of the cluster to create. With --join, the existing cluster must have this name.",
            valueName: "name"
        )
    )
    var cluster: String?

    @Option(
        help: ArgumentHelp("The number of voting nodes, if enough nodes are available. Must be odd.", valueName: "n")
    )
    var voters = 3

    @Option(
        help: ArgumentHelp(
            "The factor by which all failure timeouts are lengthened, for busy machines or slow networks. Use the same "
                + "value on all nodes.",
            valueName: "n"
        )
    )
    var timeoutScale = 1

    @Option(
        help: ArgumentHelp(
            "The hosts that programs may call over HTTP, such as api.example.com:443,*.example.org,10.0.0.0/8. "
                + "Repeatable. (default: none)",
            valueName: "hosts"
        )
    )
    var allowHosts: [String] = []

    @Flag(
        name: .customLong("lend-s3-credentials"),
        help: "Let programs use this node's AWS credentials at this node's S3 endpoint."
    )
    var lendS3Credentials = false

    @Option(
        help: ArgumentHelp(
            "The interpreter for Python code, which lets jobs run any code as this user. (default: none)",
            valueName: "path"
        ),
        completion: .file()
    )
    var python: String?

    @Flag(help: "Allow unencrypted connections from other machines, and serve every client if there are no tokens.")
    var insecure = false

    @OptionGroup(title: "Backups") var backups: BackupOptions

    private static let slotsLimit = 4_096

    /// Whether other nodes must present a certificate to connect to this node.
    private var isSecured: Bool {
        let store = CredentialsStore(dataDirectory: self.data)
        guard self.token == nil, self.formation.clusterSecret == nil else { return true }
        // A node with invalid credentials reports what is wrong with them, and does not start.
        do { return try store.load(at: SystemWallClock().millisecondsSince1970) != nil } catch { return true }
    }

    private var localUsers: LocalUsers? {
        self.insecure ? nil : LocalUsers(group: self.clientGroup) ?? LocalUsers(group: nil)
    }

    func validate() throws {
        try self.formation.check(with: self)
        let sql = self.sql.map { [("--sql", $0)] } ?? []
        let joined = self.join.map { ("--join", $0) }
        for (name, text) in [("--listen", self.listen), ("--http", self.http ?? "127.0.0.1:0")] + sql + joined {
            guard let address = NodeAddress(text) else {
                throw ValidationError("cannot use \(name) '\(text)': it must be HOST:PORT, like 127.0.0.1:7401")
            }
            guard name != "--listen" || !address.isWildcard else {
                throw ValidationError(
                    "cannot use --listen \(address): the address is advertised to other nodes, so it cannot be a "
                        + "wildcard; use an address at which they can reach this machine"
                )
            }
            let isSecured = name == "--listen" ? self.isSecured : self.httpCertificate != nil && self.httpTokens != nil
            guard name == "--join" || address.isLoopback || self.insecure || isSecured else {
                throw ValidationError(
                    "cannot use \(name) \(address): connections to it are not secured, so anyone who can reach it "
                        + "would have full access; use 127.0.0.1, run 'weir cluster init' first (for --listen), set "
                        + "--http-certificate and --http-tokens (for --http and --sql), or pass --insecure on a "
                        + "trusted network"
                )
            }
        }
        guard LocalUsers(group: self.clientGroup) != nil else {
            throw ValidationError("cannot use --client-group \(self.clientGroup ?? ""): this machine has no such group")
        }
        guard (self.httpCertificate == nil) == (self.httpKey == nil) else {
            throw ValidationError("--http-certificate and --http-key must be used together")
        }
        guard (1...Self.slotsLimit).contains(self.slots) else {
            throw ValidationError("cannot use --slots \(self.slots): it must be from 1 to \(Self.slotsLimit)")
        }
        guard FailureTimeouts.scaleRange.contains(self.timeoutScale) else {
            let limit = FailureTimeouts.scaleRange.upperBound
            throw ValidationError("cannot use --timeout-scale \(self.timeoutScale): it must be from 1 to \(limit)")
        }
        if let memory, memory < Self.memoryMinimum || self.sqlMemory ?? 0 > memory {
            throw ValidationError(
                "--memory must be at least \(Self.memoryMinimum >> 20) MiB, and at least --sql-memory"
            )
        }
        do { _ = try NodeLabels(self.label) } catch { throw ValidationError("\(error)") }
        do { _ = try HostPolicy(self.allowHosts.joined(separator: ",")) } catch {
            throw ValidationError("cannot use --allow-hosts: \(error)")
        }
        guard self.voters % 2 == 1, (1...7).contains(self.voters) else {
            throw ValidationError("cannot use --voters \(self.voters): it must be 1, 3, 5 or 7")
        }
    }

    /// The smallest budget, in which a node, its SQL process and a worker fit.
    private static let memoryMinimum: Int64 = 128 << 20

    /// The runtime configuration, which makes this build's connectors available to programs.
    static var runtime: RuntimeConfiguration {
        var runtime = RuntimeConfiguration(
            connectors: { ConnectorCatalog(defaults: ConnectorDefaults.values($0), isForSubmittedProgram: true) },
            checking: ConnectorCheck(ConnectorCatalog.standard.declarations)
        )
        runtime.sql = SQLSettings()
        return runtime
    }

    /// The node's private paths, which programs must not access.
    ///
    /// `/proc` is included because it exposes the environment and memory of the node's processes.
    private var guardedPaths: [String] {
        let names = [
            "credentials", "eventual", "groups", "metadata", "streams", "identity.json", "lock", "store-relay",
            MemoryBoard.fileName, TenantMessage.folder,
        ]
        let state = names.map { "\(self.data)/\($0)" }
        let files = [self.httpKey, self.httpTokens, self.config, self.formation.clusterSecret].compactMap(\.self)
        return state + files.map(FormationOptions.guardedPath) + ["/proc"]
    }

    func perform(_ console: Console) -> CommandStatus {
        GuardedPaths.add(self.guardedPaths)
        FailureTimeouts.setScale(self.timeoutScale)
        AvailableMemory.setBudget(self.memory)
        ConnectorCatalog.protectCredentials(lending: self.lendS3Credentials)
        PythonInterpreter.restrict(to: self.python, onNode: self.listen)
        OutboundClient.restrictProcess(to: self.allowHosts.joined(separator: ","))
        guard let listen = NodeAddress(self.listen), let http = NodeAddress(self.httpAddress) else { return .refused }
        if self.insecure {
            console.note("warning: --insecure gives full access to anyone who can reach this node")
        }
        var configuration = ClusterConfiguration(directory: self.data)
        (configuration.listen, configuration.localUsers) = (listen, self.localUsers)
        configuration.seeds = self.join.compactMap { NodeAddress($0) }
        configuration.roles = self.role ?? .all
        configuration.slotCount = self.slots
        // `validate()` has already checked the labels.
        configuration.labels = (try? NodeLabels(self.label)) ?? NodeLabels()
        configuration.clusterName = self.cluster
        var access = ControlAccess()
        (access.hosts, access.localUsers) = (self.httpHost, self.httpTokens == nil ? self.localUsers : nil)
        if let chain = self.httpCertificate, let key = self.httpKey { access.certificate = (chain, key) }
        do {
            if let file = self.httpTokens { try access.readTokens(file) }
            try self.formation.apply(to: &configuration)
            configuration.joinToken = try self.token.map { text throws(JoinTokenError) in try JoinToken(text) }
        } catch {
            console.note("error: \(error)")
            return .refused
        }
        for warning in access.warnings { console.note("warning: \(warning)") }
        configuration.view.voterCount = self.voters
        let log: @Sendable (String) -> Void = {
            console.note(PlainText.logEntry($0))
        }
        access.log = log
        var runtime = Self.runtime
        runtime.backups = self.backups.activate()
        runtime.allowsInsecureServices = self.insecure
        runtime.sql?.address = self.sql.flatMap { NodeAddress($0) }
        runtime.sql?.memoryBytes = self.sqlMemory
        runtime.sql?.localUsers = access.localUsers
        if self.sql != nil { runtime.sql?.certificate = access.certificate }
        let run = NodeProcess(configuration: configuration, runtime: runtime, http: http, access: access, log: log) {
            line in
            console.write(line)
            console.flush()
        }
        let stop = StopRequest(console: console, note: { "stopping" }, cancel: { run.stop() })
        do {
            let watch = try TerminationWatch { stop.receive($0) }
            defer { withExtendedLifetime(watch) {} }
            guard let problem = run.wait() else { return .done }
            console.note("error: \(problem)")
            return .failed
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}

extension NodeRoles {
    /// Parses `voter`, `worker` or `voter,worker`.
    fileprivate static func parse(_ text: String) throws -> NodeRoles {
        var roles: NodeRoles = []
        for word in text.split(separator: ",") {
            switch word {
            case "voter": roles.insert(.voter)
            case "worker": roles.insert(.worker)
            default: throw ValidationError("a role must be 'voter' or 'worker', found '\(word)'")
            }
        }
        return roles
    }
}

extension NodeCommand {
    /// The HTTP address, which for a node with a fixed SQL port is preferably the one that commands use by default.
    fileprivate var httpAddress: String {
        if let http { return http }
        let isFixed = self.sql.flatMap { NodeAddress($0) }.map { $0.port != 0 } ?? false
        return isFixed && NodeAddress(ServerAddress.standard).map(NodeProcess.canListen) == true
            ? ServerAddress.standard : "127.0.0.1:0"
    }
}
