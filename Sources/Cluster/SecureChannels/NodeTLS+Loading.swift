internal import Credentials
package import Environment

extension NodeTLS {
    /// Loads a node's TLS configuration for a process that acts on the node's behalf, such as a job's worker process.
    ///
    /// - Parameters:
    ///   - dataDirectory: The node's data directory.
    ///   - clock: The clock against which certificates are validated.
    /// - Returns: The configuration, or nil if the cluster's connections are not secured.
    /// - Throws: An error if the credentials are damaged or have expired.
    package static func load(dataDirectory: String, clock: any WallClock) throws(PeerRefusal) -> NodeTLS? {
        do {
            let store = CredentialsStore(dataDirectory: dataDirectory)
            guard let credentials = try store.load(at: clock.millisecondsSince1970) else { return nil }
            return try NodeTLS(credentials, clock: clock)
        } catch let error as PeerRefusal {
            throw error
        } catch {
            throw .failed("\(error)")
        }
    }
}
