package import ClusterService
package import DataCore
internal import WireFormat

/// A proxy through which a worker accesses another process's store by sending encoded requests.
///
/// Isolation: any thread. There is no local replica to observe.
package struct RelayedDataLog: DataLog {
    /// A function that sends a request and passes the response to `receive`, or passes nil if the connection has
    /// closed.
    package typealias Send = @Sendable (_ request: [UInt8], _ receive: @escaping @Sendable ([UInt8]?) -> Void) -> Void

    private enum RequestTag: UInt8 {
        case commit, query
    }

    private enum ResponseTag: UInt8 {
        case success, unavailable, unknownOutcome, overloaded, refused
    }

    private let send: Send

    package init(send: @escaping Send) { self.send = send }

    package func commit(_ requests: [DataRequest]) {
        for request in requests {
            self.send([RequestTag.commit.rawValue] + DataCommand.transact(request.transaction).encoded) { response in
                request.give(Self.result(of: response).map { DataOutcome($0) ?? .unreadable })
            }
        }
    }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        self.send([RequestTag.query.rawValue] + query.encoded) { give(Self.result(of: $0)) }
    }

    package func add(_ follower: any DataFollower) {}
    package func remove(_ follower: any DataFollower) {}
    package func show(to follower: any DataFollower) {}

    /// Serves a relayed request in the process that holds the store.
    package static func serve(_ request: [UInt8], from log: any DataLog, respond: @escaping @Sendable ([UInt8]) -> Void)
    {
        let (tag, body) = (request.first.flatMap(RequestTag.init), Array(request.dropFirst()))
        if tag == .commit, case .transact(let transaction)? = DataCommand(body) {
            log.commit([DataRequest(transaction) { respond(self.response(of: $0.map(\.encoded))) }])
        } else if tag == .query, let query = try? DataQuery(body) {
            log.ask(query) { respond(self.response(of: $0)) }
        } else {
            respond(self.response(of: .failure(.refused("cannot read the request of a worker process"))))
        }
    }

    private static func response(of result: Result<[UInt8], ClusterError>) -> [UInt8] {
        switch result {
        case .success(let bytes): [ResponseTag.success.rawValue] + bytes
        case .failure(.unavailable(let group)): [ResponseTag.unavailable.rawValue] + group.utf8
        case .failure(.unknownOutcome): [ResponseTag.unknownOutcome.rawValue]
        case .failure(.overloaded): [ResponseTag.overloaded.rawValue]
        case .failure(let error): [ResponseTag.refused.rawValue] + error.description.utf8
        }
    }

    private static func result(of response: [UInt8]?) -> Result<[UInt8], ClusterError> {
        guard let response, let tag = response.first.flatMap(ResponseTag.init) else {
            return .failure(.node("the process that started this worker is not responding"))
        }
        let body = response.dropFirst()
        return switch tag {
        case .success: .success(Array(body))
        case .unavailable: .failure(.unavailable(group: String(decoding: body, as: UTF8.self)))
        case .unknownOutcome: .failure(.unknownOutcome)
        case .overloaded: .failure(.overloaded)
        case .refused: .failure(.refused(String(decoding: body, as: UTF8.self)))
        }
    }
}
