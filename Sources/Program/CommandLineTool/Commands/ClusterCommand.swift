import ArgumentParser
import Credentials
import Environment
import Platform

/// `weir cluster`, which creates a cluster and issues join tokens.
struct ClusterCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "cluster",
        abstract: "Make a cluster, and let other machines join it.",
        subcommands: [InitializeClusterCommand.self, MakeJoinTokenCommand.self]
    )
}

/// `weir cluster init`.
struct InitializeClusterCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "init",
        abstract: "Make a cluster of one node, and print a token with which another machine joins.",
        discussion: """
            Makes the keys and certificates by which the nodes of a cluster know each other. They lie in the directory \
            'credentials' of the node's data, for nobody else to read. Whoever has the file \
            'authority-key.der' there can let machines in: keep a copy of it in a safe place.

              weir cluster init --data /var/lib/weir
              weir node --data /var/lib/weir
            """
    )

    @OptionGroup var data: NodeDirectory

    @Option(help: ArgumentHelp("What the node is called. (default: the machine's name)", valueName: "name"))
    var name: String?

    @OptionGroup var tokens: JoinTokenOptions

    func perform(_ console: Console) -> CommandStatus {
        let text = self.name ?? ProcessEnvironment.machineName
        guard let name = NodeName(text) else {
            console.note(
                "error: can't call the node '\(text)': a name is 1 to \(NodeName.byteLimit) letters, digits, dots, hyphens and "
                    + "underscores; choose one with --name"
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

/// `weir cluster token`.
struct MakeJoinTokenCommand: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "token",
        abstract: "Print a token with which one more machine joins the cluster.",
        discussion: """
            Works on the node that made the cluster, also while it runs. Each token lets one machine in: whoever \
            reads it can be that machine, so pass it on as you would a password.

              weir cluster token --data /var/lib/weir --expires 1h
            """
    )

    @OptionGroup var data: NodeDirectory
    @OptionGroup var tokens: JoinTokenOptions

    func perform(_ console: Console) -> CommandStatus {
        let store = CredentialsStore(dataDirectory: self.data.path)
        do {
            let time = SystemWallClock().millisecondsSince1970
            guard let credentials = try store.load(at: time) else {
                console.note(
                    "error: can't make a join token: '\(self.data.path)' holds no node of a cluster; name its directory with --data, "
                        + "or make a cluster with 'weir cluster init'"
                )
                return .failed
            }
            guard try store.loadAuthority() != nil else {
                console.note(
                    "error: can't make a join token: this node doesn't have the key of the cluster's authority; run the command on "
                        + "the node that made the cluster"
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
