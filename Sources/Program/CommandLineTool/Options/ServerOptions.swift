internal import APIClient
import ArgumentParser
import ClusterService
import ControlAPI
import Foundation
internal import JobsCore
import Platform
import ProgramRuntime

/// The option that selects the node to which a command connects.
struct ServerAddress: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The address of a cluster node, prefixed with https:// if it uses TLS. Separate several addresses with "
                + "commas; if one node is unreachable, the next is tried. (default: the variable WEIR_SERVER, or "
                + "127.0.0.1:8401)",
            valueName: "host:port,..."
        )
    )
    var server: String?

    private static let variable = "WEIR_SERVER"
    private static let tokenVariable = "WEIR_TOKEN"

    /// The name of the environment variable that holds the path to the certificate authority's PEM file.
    private static let authorityVariable = "WEIR_AUTHORITY"
    static let standard = "127.0.0.1:8401"

    /// The name of the environment variable through which a traced program passes its trace context to child processes.
    ///
    /// Nodes ignore invalid values.
    static let traceVariable = "TRACEPARENT"

    /// Returns a client for the configured nodes, or throws if an address or the certificate authority is invalid.
    func client() throws(ServerAddressError) -> ControlClient {
        var client = try self.bareClient()
        client.traceparent = ProcessEnvironment.value(Self.traceVariable)
        return client
    }

    private func bareClient() throws(ServerAddressError) -> ControlClient {
        let text = self.server ?? ProcessEnvironment.value(Self.variable) ?? Self.standard
        var clients: [ControlClient] = []
        for part in text.split(separator: ",") {
            clients.append(try Self.client(of: String(part).trimmingCharacters(in: .whitespaces)))
        }
        guard var first = clients.first else { return try Self.client(of: text) }
        first.others = Array(clients.dropFirst())
        return first
    }

    private static func client(of text: String) throws(ServerAddressError) -> ControlClient {
        let isSecure = text.hasPrefix("https://")
        let bare = isSecure ? String(text.dropFirst(8)) : text.hasPrefix("http://") ? String(text.dropFirst(7)) : text
        guard let address = NodeAddress(bare) else {
            throw ServerAddressError(
                description: "cannot use the server '\(text)': it must be HOST:PORT, like \(Self.standard)"
            )
        }
        let token = ProcessEnvironment.value(Self.tokenVariable)
        guard isSecure else { return ControlClient(server: address, token: token) }
        do {
            return try ControlClient(
                server: address,
                token: token,
                trusting: ProcessEnvironment.value(Self.authorityVariable)
            )
        } catch {
            throw ServerAddressError(description: "\(error)")
        }
    }
}

/// An error in the configuration of the connection to a node.
struct ServerAddressError: Error, CustomStringConvertible {
    let description: String
}

/// The options that select a node and the output format of its response.
struct ServerOptions: ParsableArguments {
    @OptionGroup var address: ServerAddress

    @Flag(help: "Print the node's response as JSON.")
    var json = false

    init() {}

    /// Creates the options for a command that does not print the node's responses.
    init(_ address: ServerAddress) {
        self.address = address
        self.json = false
    }

    /// Returns whether a string is a cluster job ID.
    ///
    /// An existing file or directory of that name takes precedence.
    static func isJob(_ text: String) -> Bool {
        JobName.number(of: text) != nil && !FileManager.default.fileExists(atPath: text)
    }

    /// Sends a request and returns the decoded response.
    ///
    /// Errors are printed to the console.
    func ask<Value: Decodable>(
        _ method: ControlClient.Method,
        _ path: String,
        body: [UInt8] = [],
        seconds: Int64 = 30,
        as type: Value.Type,
        _ console: Console
    ) -> Result<Value, ServerProblem> {
        do {
            let (value, text) = try self.reply(method, path, body: body, seconds: seconds, as: type)
            if self.json { console.write(text: text) }
            return .success(value)
        } catch {
            console.note("error: \(error.message)")
            return .failure(error)
        }
    }

    /// The time after which a request whose outcome is unknown is no longer repeated.
    private static let retryLimit = Duration.seconds(30)
    private static let retryMilliseconds: Int64 = 500

    /// Posts a submission that takes effect once, and repeats it during an election or after a lost response.
    func post<Value: Decodable>(
        _ body: [UInt8],
        onceTo path: String,
        as type: Value.Type,
        _ console: Console
    ) -> Result<Value, ServerProblem> {
        let key = [(name: "Idempotency-Key", value: "\(SystemEntropy().next())-\(SystemEntropy().next())")]
        var deadline: ContinuousClock.Instant?
        while true {
            do {
                let (value, text) = try self.reply(.post, path, body: body, headers: key, as: type)
                if self.json { console.write(text: text) }
                return .success(value)
            } catch {
                // A node that has never been reached probably has another address.
                let isTransient = error.isPassing || error.isInDoubt
                guard isTransient, deadline.map({ .current < $0 }) ?? error.isInDoubt else {
                    console.note("error: \(error.message)")
                    if isTransient, deadline != nil {
                        console.note("the job may have started; check 'weir jobs' before you submit it again")
                    }
                    return .failure(error)
                }
                if deadline == nil { console.note("the cluster has not confirmed the submission yet; retrying") }
                deadline = deadline ?? .current + Self.retryLimit
                Wakeup().wait(milliseconds: Self.retryMilliseconds)
            }
        }
    }

    /// Sends a request like ``ask(_:_:body:seconds:as:_:)``, but prints nothing and also returns the response text.
    func reply<Value: Decodable>(
        _ method: ControlClient.Method,
        _ path: String,
        body: [UInt8] = [],
        headers: [(name: String, value: String)] = [],
        seconds: Int64 = 30,
        as type: Value.Type
    ) throws(ServerProblem) -> (Value, text: String) {
        do {
            let client = try self.address.client()
            let reply = try client.send(method, path, body: body, headers: headers, seconds: seconds)
            guard (200..<300).contains(reply.status) else { throw ServerProblem(reply) }
            let text = String(decoding: reply.body, as: UTF8.self)
            return (try JSONDecoder().decode(type, from: Data(reply.body)), text)
        } catch let problem as ServerProblem {
            throw problem
        } catch let error as ClusterError {
            let isInDoubt = if case .unknownOutcome = error { true } else { false }
            throw ServerProblem(status: .undecided, message: "\(error)", isPassing: true, isInDoubt: isInDoubt)
        } catch let error as ServerAddressError {
            throw ServerProblem(status: .refused, message: "\(error)")
        } catch {
            let message = "cannot decode the node's response: \(error); use the same version of weir everywhere"
            throw ServerProblem(status: .failed, message: message)
        }
    }
}

/// The error from a failed request to a node, and the exit status that the command should return.
struct ServerProblem: Error, CustomStringConvertible {
    let status: CommandStatus
    let message: String

    /// Whether the failure is transient, so that a retry may succeed: a node is unreachable or busy, or there is no
    /// leader.
    var isPassing = false

    /// Whether the requested resource does not exist.
    var isMissing = false

    /// Whether a node has received the request, and has neither confirmed nor refused it.
    var isInDoubt = false

    var description: String { self.message }
}

extension ServerProblem {
    /// Creates an error from a node's error response.
    init(_ reply: ControlClient.Reply) {
        let detail = (try? JSONDecoder().decode(ProblemDocument.self, from: Data(reply.body)))?.detail
        self.init(
            status: [400, 422].contains(reply.status) ? .refused : .failed,
            message: detail ?? "the node responded with status \(reply.status)",
            isPassing: [429, 503].contains(reply.status),
            isMissing: reply.status == 404,
            isInDoubt: [503, 504].contains(reply.status)
        )
    }
}
