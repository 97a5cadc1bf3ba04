package import ConnectorKit

/// The access of one run to object stores and web services, with that run's settings and restrictions.
///
/// Isolation: any thread.
package protocol ObjectStores: Sendable {
    /// Returns the store that contains a URL, without sending a request; `url.key` is a key of that store.
    func store(for url: ObjectURL) throws(ConnectorError) -> any ObjectStore

    /// Returns stores that also use a catalog's settings, such as `s3.region`.
    ///
    /// The run's own parameters replace `defaults`. `settings` replace both, except for the run's endpoint and region.
    func adding(_ settings: [String: String], defaults: [String: String]) -> any ObjectStores

    /// Sends a request to a web service, and returns its response whatever the status.
    func send(_ request: ServiceRequest) -> Pending<ServiceResponse>
}

/// A request to a web service, such as a table catalog.
package struct ServiceRequest: Sendable {
    package var method: String

    /// The complete, percent-encoded URL.
    package var url: String
    package var headers: [String: String] = [:]
    package var body: [UInt8]?

    /// The AWS service for which the request is signed with the run's credentials, or nil if it is not signed.
    package var signingService: String?

    /// The region of the signature, or nil for the run's region.
    package var signingRegion: String?

    /// Whether the request is repeated after a failure that leaves its outcome unknown.
    ///
    /// Otherwise, a status from 500 is returned, and a lost response is an error that permits a retry.
    package var isRepeatable = true
    package var responseBytesLimit = 256 << 20

    package init(_ method: String, _ url: String) { (self.method, self.url) = (method, url) }
}

/// The response of a web service.
package struct ServiceResponse: Sendable {
    package let status: Int
    package let body: [UInt8]

    package init(status: Int, body: [UInt8]) { (self.status, self.body) = (status, body) }
}

/// An entry in the list of connectors that provides their object stores to the rest of the run.
package struct StoreProvider: ConnectorFactory {
    package let declarations: [ConnectorDeclaration] = []
    fileprivate let stores: any ObjectStores

    package init(_ stores: any ObjectStores) { self.stores = stores }

    package func makeSource(_ call: ConnectorSettings) -> (any Source)? { nil }
    package func makeSink(_ call: ConnectorSettings) -> (any Sink)? { nil }
}

extension ConnectorResolver {
    /// The stores of the run, or nil if the resolver lists no ``StoreProvider``.
    package var objectStores: (any ObjectStores)? { self.listed.compactMap { $0 as? StoreProvider }.first?.stores }
}
