package import ClusterService
package import DataCore
package import DataService

/// The client of `/v1/log`.
///
/// All calls are synchronous. There is no local replica, so followers are ignored.
extension RemoteCluster: DataLog {
    package func commit(_ requests: [DataRequest]) {
        for request in requests {
            request.give(
                self.post(DataCommand.transact(request.transaction).encoded, to: "transactions").map {
                    DataOutcome($0) ?? .unreadable
                }
            )
        }
    }

    package func ask(_ query: DataQuery, _ give: @escaping @Sendable (Result<[UInt8], ClusterError>) -> Void) {
        give(self.post(query.encoded, to: "queries"))
    }

    package func askNodes(_ request: [UInt8], _ give: @escaping @Sendable (Result<[[UInt8]], ClusterError>) -> Void) {
        give(self.post(request, to: "surveys").map { [$0] })
    }

    package func add(_ follower: any DataFollower) {}
    package func remove(_ follower: any DataFollower) {}
    package func show(to follower: any DataFollower) {}

    private func post(_ body: [UInt8], to name: String) -> Result<[UInt8], ClusterError> {
        Result { () throws(ClusterError) in
            let reply = try self.failingFast.ask(.post, "/v1/log/" + name, body: body)
            guard reply.status == 200 else {
                throw .refused("the node does not support the transactional store; upgrade it")
            }
            return reply.body
        }
    }
}
