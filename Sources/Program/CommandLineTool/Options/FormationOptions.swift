import ArgumentParser
import ClusterCore
import ClusterService
import Credentials
import PathCalls

/// The options of `weir node` with which identically configured nodes form a secured cluster.
struct FormationOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A file with a random secret that all nodes share. It replaces 'weir cluster init' and join tokens.",
            valueName: "file"
        )
    )
    var clusterSecret: String?

    @Option(
        help: ArgumentHelp(
            "The --listen address of an initial node. The peers create a cluster once all of them are running and "
                + "none belongs to one. Repeatable.",
            valueName: "host:port"
        )
    )
    var peer: [String] = []

    /// Checks these options together with the node's other options.
    func check(with node: NodeCommand) throws {
        for text in self.peer {
            guard let address = NodeAddress(text), address.port != 0, !address.isWildcard, !text.contains(","),
                text.utf8.count <= ClusterDirectory.textBytesLimit
            else {
                throw ValidationError("cannot use --peer '\(text)': it must be one node's HOST:PORT, like weir-0:7401")
            }
            guard address != NodeAddress(node.listen) || node.role?.contains(.voter) != false else {
                throw ValidationError("cannot use --role worker: this node is listed in --peer, so it must be a voter")
            }
        }
        guard self.peer.count <= ClusterFormation.peersLimit else {
            throw ValidationError(
                "cannot use more than \(ClusterFormation.peersLimit) --peer options; list only the first few nodes"
            )
        }
        guard self.clusterSecret != nil else {
            if self.peer.isEmpty { return }
            throw ValidationError("--peer requires --cluster-secret; create the file with 'openssl rand -hex 32'")
        }
        guard node.token == nil else { throw ValidationError("--cluster-secret and --token cannot be used together") }
        guard !self.peer.isEmpty || !node.join.isEmpty else {
            throw ValidationError("--cluster-secret requires a --peer option for each initial node, or --join")
        }
    }

    func apply(to configuration: inout ClusterConfiguration) throws {
        configuration.secret = try self.clusterSecret.map { try ClusterSecret.read($0) }
        configuration.peers = self.peer.compactMap { NodeAddress($0) }
    }

    /// Returns the path that must be hidden from programs to protect a secret file.
    ///
    /// For a Kubernetes volume, this is the whole directory, because each update moves the file to a new subdirectory.
    static func guardedPath(of file: String) -> String {
        let directory = file.lastIndex(of: "/").map { String(file[..<$0]) } ?? "."
        return PathCalls.real("\(directory)/..data") == nil ? file : directory
    }
}
