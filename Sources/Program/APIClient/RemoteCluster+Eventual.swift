internal import ClusterService
package import Engine
internal import EventualService

extension RemoteCluster {
    /// Returns a client of `/v1/log/eventual`.
    package func makeEventualStore() -> any EventualStore {
        RemoteEventualStore { call in
            Result { () throws(ClusterError) in
                let reply = try self.ask(.post, "/v1/log/eventual", body: call)
                guard reply.status == 200 else {
                    throw .refused("the node does not support eventually consistent data; upgrade it")
                }
                return reply.body
            }
        }
    }
}
