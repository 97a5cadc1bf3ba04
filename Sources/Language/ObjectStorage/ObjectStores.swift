package import ConnectorKit

/// The access of one run to object stores and web services, with that run's settings and restrictions.
///
/// Isolation: any thread.
package protocol ObjectStores: Sendable {
    /// Returns the store that contains a URL, without sending a request; `url.key` is a key of that store.
    func store(for url: ObjectURL) throws(ConnectorError) -> any ObjectStore

    /// Returns stores that also use the given settings, such as `s3.region`, unless the run has its own.
    func adding(_ settings: [String: String]) -> any ObjectStores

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

/// A resolver of connectors that also provides their object stores.
package protocol StoreResolver: ConnectorResolver {
    var stores: any ObjectStores { get }
}

extension ConnectorResolver {
    /// The stores of a ``StoreResolver``, or nil for any other resolver.
    package var objectStores: (any ObjectStores)? { (self as? any StoreResolver)?.stores }
}
