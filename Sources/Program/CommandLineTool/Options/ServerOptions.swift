internal import APIClient
import ArgumentParser
import ClusterService
import ControlAPI
import Foundation
internal import JobsCore
import Platform
import ProgramRuntime

/// Which node a command asks.
struct ServerAddress: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "A node of the cluster, with https:// before it where it has a certificate; or several with commas between them, of which the next is asked where one is gone. (default: the variable WEIR_SERVER, or 127.0.0.1:8401)",
            valueName: "host:port,..."
        )
    )
    var server: String?

    private static let variable = "WEIR_SERVER"
    private static let tokenVariable = "WEIR_TOKEN"

    /// Names a PEM file.
    private static let authorityVariable = "WEIR_AUTHORITY"
    private static let standard = "127.0.0.1:8401"

    /// By which programs that trace themselves tell those that they start; nodes pass over what isn't one.
    static let traceVariable = "TRACEPARENT"

    /// - Throws: It can't be used; what to do is said.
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
                description: "can't use the server '\(text)': it must be HOST:PORT, like \(Self.standard)"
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

/// Why a node can't be asked.
struct ServerAddressError: Error, CustomStringConvertible {
    let description: String
}

/// Which node a command asks, and how its answer is shown.
struct ServerOptions: ParsableArguments {
    @OptionGroup var address: ServerAddress

    @Flag(help: "Print what the node answers, as JSON.")
    var json = false

    init() {}

    /// For a command that prints no answers.
    init(_ address: ServerAddress) {
        self.address = address
        self.json = false
    }

    /// Whether a text names a job of a cluster; where there is a directory of that name, it is meant.
    static func isJob(_ text: String) -> Bool {
        JobName.number(of: text) != nil && !FileManager.default.fileExists(atPath: text)
    }

    /// What a node answered, decoded; what went wrong is said on the console.
    func ask<Value: Decodable>(
        _ method: ControlClient.Method,
        _ path: String,
        body: [UInt8] = [],
        seconds: Int64 = 30,
        as type: Value.Type,
        _ console: Console
    ) -> Result<Value, ServerProblem> {
        do {
            let (value, text) = try self.answer(method, path, body: body, seconds: seconds, as: type)
            if self.json { console.write(text: text) }
            return .success(value)
        } catch {
            console.note("error: \(error.message)")
            return .failure(error)
        }
    }

    /// As ``ask(_:_:body:seconds:as:_:)``, with the answer's text, and says nothing.
    func answer<Value: Decodable>(
        _ method: ControlClient.Method,
        _ path: String,
        body: [UInt8] = [],
        headers: [(name: String, value: String)] = [],
        seconds: Int64 = 30,
        as type: Value.Type
    ) throws(ServerProblem) -> (Value, text: String) {
        do {
            let client = try self.address.client()
            let answer = try client.send(method, path, body: body, headers: headers, seconds: seconds)
            guard (200..<300).contains(answer.status) else { throw ServerProblem(answer) }
            let text = String(decoding: answer.body, as: UTF8.self)
            return (try JSONDecoder().decode(type, from: Data(answer.body)), text)
        } catch let problem as ServerProblem {
            throw problem
        } catch let error as ClusterError {
            throw ServerProblem(status: .undecided, message: "\(error)", isPassing: true)
        } catch let error as ServerAddressError {
            throw ServerProblem(status: .refused, message: "\(error)")
        } catch {
            let message = "can't read the node's answer: \(error); run the same weir everywhere"
            throw ServerProblem(status: .failed, message: message)
        }
    }
}

/// Why a command got no answer that it can use, and how it ends.
struct ServerProblem: Error {
    let status: CommandStatus
    let message: String

    /// Whether the next try may succeed: a node is away or busy for a moment, or nobody leads.
    var isPassing = false

    /// Whether there is nothing of what was asked for.
    var isMissing = false
}

extension ServerProblem {
    /// What a node says that it can't do.
    init(_ answer: ControlClient.Answer) {
        let detail = (try? JSONDecoder().decode(ProblemDocument.self, from: Data(answer.body)))?.detail
        self.init(
            status: [400, 422].contains(answer.status) ? .refused : .failed,
            message: detail ?? "the node answered \(answer.status)",
            isPassing: [429, 503].contains(answer.status),
            isMissing: answer.status == 404
        )
    }
}
