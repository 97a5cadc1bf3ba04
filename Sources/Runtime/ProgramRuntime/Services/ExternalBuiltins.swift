package import ClusterService
internal import CoreTypes
package import Engine
package import FluentSyntax
internal import HTTPCalls
internal import HTTPCore
internal import Platform

/// The handler that performs HTTP and cluster builtins on behalf of a suspended service task or actor clause.
package struct ExternalBuiltins: Sendable {
    /// A function that fetches the cluster status, or nil if the program has no cluster.
    private let status: (@Sendable (@escaping @Sendable (NodeStatus) -> Void) -> Void)?

    /// A function that runs the body of a `POST /v1/sql`, and passes on the body of the response.
    package typealias Query = @Sendable ([UInt8], @escaping @Sendable ([UInt8]) -> Void) -> Void

    private var query: Query?

    /// Whether HTTP calls are restricted by the node's allow-list.
    private let isRestricted: Bool

    /// The memory limit for decoded arguments.
    ///
    /// The encoded arguments are at most as large as a message, but decoded values take more memory.
    private static let argumentBytesLimit = 64 << 20

    init() { (self.status, self.isRestricted) = (nil, false) }

    /// Creates a handler that uses a node in this process.
    package init(node: ClusterNode, query: @escaping Query) {
        self.query = query
        self.status = { give in node.post { give($0.status) } }
        self.isRestricted = true
    }

    /// Performs a builtin asynchronously.
    ///
    /// `arguments` is an encoded list.
    @Sendable package func perform(
        _ builtin: Builtin,
        _ arguments: [UInt8],
        for call: ExternalCall,
        _ completion: @escaping @Sendable (CallOutcome) -> Void
    ) {
        guard builtin.handler != .http else { return self.send(builtin, arguments, for: call, completion) }
        guard builtin != .viewLookup else { return self.lookUpView(arguments, completion) }
        let reply: @Sendable (NodeStatus) -> Void = { status in
            let json = ClusterBuiltins.json(replying: builtin, from: status)
            completion(.built { arena throws(EvaluationError.Code) in try arena.value(ofJSON: json) })
        }
        if let status = self.status { status(reply) } else { reply(.ofOne) }
    }

    private func lookUpView(_ arguments: [UInt8], _ completion: @escaping @Sendable (CallOutcome) -> Void) {
        do throws(EvaluationError.Code) {
            guard let query else { throw ViewLookup.withoutCluster }
            var arena = Arena(limitBytes: Self.argumentBytesLimit)
            let list = try ValueCodec.value(of: arguments, in: &arena)
            query(try ViewLookup.request(view: list.elements[0], key: list.elements[1])) { response in
                completion(.built { arena throws(EvaluationError.Code) in try ViewLookup.rows(in: response, &arena) })
            }
            extendLifetime(arena)
        } catch {
            completion(.failure(error))
        }
    }

    private func send(
        _ builtin: Builtin,
        _ arguments: [UInt8],
        for call: ExternalCall,
        _ completion: @escaping @Sendable (CallOutcome) -> Void
    ) {
        // The caller attaches its own source position to any error.
        let nowhere = SourceRange(start: 0, end: 0)
        var request: OutboundRequest
        do throws(EvaluationError) {
            var arena = Arena(limitBytes: Self.argumentBytesLimit)
            let list = try EvaluationError.locating(at: nowhere) { () throws(EvaluationError.Code) in
                try ValueCodec.value(of: arguments, in: &arena)
            }
            request = try OutboundRequest(builtin, (0..<list.count).map { list.elements[$0] }, at: nowhere)
            extendLifetime(arena)
        } catch {
            return completion(.failure(error.code))
        }
        request.traceparent = call.trace?.traceparent
        request.limitTimeout(to: call.deadline)
        let client: OutboundClient = self.isRestricted ? .restricted : .shared
        client.send(request) { result in
            switch result {
            case .failure(let error): completion(.failure(error.code))
            case .success(let response):
                completion(
                    .built { arena throws(EvaluationError.Code) in
                        do throws(EvaluationError) { return try response.value(at: nowhere, in: &arena) } catch {
                            throw error.code
                        }
                    }
                )
            }
        }
    }
}
