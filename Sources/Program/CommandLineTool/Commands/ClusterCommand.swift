import ArgumentParser
import Credentials
import Environment
import Platform

/// `weir cluster`, which creates a cluster and issues join tokens.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Create a cluster and add machines to it.",
        subcommands: [InitializeClusterCommand.self, MakeJoinTokenCommand.self]
    )
}

/// The command `weir cluster init`, which creates a single-node cluster and its credentials.
struct InitializeClusterCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Create a single-node cluster, and print a join token for another machine.",
        discussion: """
            Creates the keys and certificates with which the nodes of a cluster authenticate each other. \
            They are stored in 'credentials' in the node's data directory, readable only by their owner. \
            Anyone who has the file 'authority-key.der' there can add machines to the cluster. Keep a copy \
            of it in a safe place.

              weir cluster init --data /var/lib/weir
              weir node --data /var/lib/weir
            """
    )

    @OptionGroup var data: NodeDirectory

    @Option(help: ArgumentHelp("The name of the node. (default: the machine's name)", valueName: "name"))
    var name: String?

    @OptionGroup var tokens: JoinTokenOptions

    func perform(_ console: Console) -> CommandStatus {
        let text = self.name ?? ProcessEnvironment.machineName
        guard let name = NodeName(text) else {
            console.note(
                "error: invalid node name '\(text)': a name must consist of 1 to \(NodeName.byteLimit) letters, "
                    + "digits, dots, hyphens and underscores; choose one with --name"
            )
            return .refused
        }
        let store = CredentialsStore(dataDirectory: self.data.path)
        do {
            let time = SystemWallClock().millisecondsSince1970
            let credentials = try store.createCluster(name: name, at: time)
            let token = try self.tokens.make(in: store, for: credentials.authority, at: time)
            self.tokens.show(token, of: credentials, console: console)
            if !self.tokens.json { console.note("Start this node with: weir node --data \(self.data.path)") }
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}

/// The command `weir cluster token`, which issues a join token.
struct MakeJoinTokenCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Print a token that lets one more machine join the cluster.",
        discussion: """
            Run this on the node that created the cluster. The node may be running. Each token admits one \
            machine. Anyone who has the token can use it to join, so treat it like a password.

              weir cluster token --data /var/lib/weir --expires 1h
            """
    )

    @OptionGroup var data: NodeDirectory
    @OptionGroup var tokens: JoinTokenOptions

    @Option(help: ArgumentHelp("The secret of a cluster that was formed with --peer.", valueName: "file"))
    var clusterSecret: String?

    func perform(_ console: Console) -> CommandStatus {
        var store = CredentialsStore(dataDirectory: self.data.path)
        do {
            store.secret = try self.clusterSecret.map { try ClusterSecret.read($0) }
            let time = SystemWallClock().millisecondsSince1970
            guard let credentials = try store.load(at: time) else {
                console.note(
                    "error: cannot create a join token: '\(self.data.path)' is not the data directory of a cluster "
                        + "node; specify the directory with --data, or create a cluster with 'weir cluster init'"
                )
                return .failed
            }
            guard try store.loadAuthority() != nil else {
                console.note(
                    "error: cannot create a join token: this node does not have the key of the cluster's certificate "
                        + "authority; run the command on the node that created the cluster, or pass its --cluster-secret"
                )
                return .failed
            }
            let token = try self.tokens.make(in: store, for: credentials.authority, at: time)
            self.tokens.show(token, of: credentials, console: console)
            return .done
        } catch {
            console.note("error: \(error)")
            return .failed
        }
    }
}
