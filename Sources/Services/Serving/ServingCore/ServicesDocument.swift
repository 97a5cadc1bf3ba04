/// The body of `GET /v1/services`: the instances, health checks and circuit breakers of all nodes.
package struct ServicesDocument: Codable, Hashable, Sendable {
    package struct Endpoint: Codable, Hashable, Sendable {
        /// The endpoint name, which is either a route such as `GET /users/:id` or an operation name.
        package let name: String
        package let requests: Int

        /// The number of failed operations plus the number of responses with a status of 500 or above.
        package let errors: Int

        /// The latency percentiles, as upper bounds of histogram buckets.
        ///
        /// They are nil if there were no requests or the percentile is beyond the last bucket.
        package let p50Milliseconds: Double?
        package let p99Milliseconds: Double?

        package init(name: String, requests: Int, errors: Int, p50Milliseconds: Double?, p99Milliseconds: Double?) {
            (self.name, self.requests, self.errors) = (name, requests, errors)
            (self.p50Milliseconds, self.p99Milliseconds) = (p50Milliseconds, p99Milliseconds)
        }
    }

    package struct Instance: Codable, Hashable, Sendable {
        package let service: String
        package let program: String
        package let job: String
        package let node: UInt32
        package var state = AnnouncedInstance.State.starting
        package var problem: String?
        package var address: String?
        package var inFlight = 0

        /// The request rate, averaged over the last few seconds.
        package var requestsPerSecond = 0.0
        package var total = Endpoint(name: "", requests: 0, errors: 0, p50Milliseconds: nil, p99Milliseconds: nil)
        package var endpoints: [Endpoint] = []

        package init(service: String, program: String, job: String, node: UInt32) {
            (self.service, self.program, self.job, self.node) = (service, program, job, node)
        }
    }

    package struct HealthCheck: Codable, Hashable, Sendable {
        package let name: String
        package let job: String
        package let node: UInt32

        /// The reason for the failure, or nil while the check passes.
        package let failure: String?

        /// The time of the last change between passing and failing, in milliseconds since 1970.
        package let since: Int64

        package init(name: String, job: String, node: UInt32, failure: String?, since: Int64) {
            (self.name, self.job, self.node, self.failure, self.since) = (name, job, node, failure, since)
        }
    }

    package struct Breaker: Codable, Hashable, Sendable {
        package let name: String
        package let job: String
        package let node: UInt32

        /// The circuit's state, which is `closed`, `open` or `half-open`.
        package let state: String

        /// The time at which the circuit opened, in milliseconds since 1970, or nil while it is closed.
        package var openSince: Int64?
        package var nextTrialMilliseconds: Int64 = 0
        package var consecutiveFailures: Int64 = 0
        package var lastFailure: String?
        package var rejected = 0

        package init(name: String, job: String, node: UInt32, state: String) {
            (self.name, self.job, self.node, self.state) = (name, job, node, state)
        }
    }

    package var instances: [Instance] = []
    package var healthChecks: [HealthCheck] = []
    package var circuitBreakers: [Breaker] = []

    package init() {}

    package mutating func add(_ other: ServicesDocument) {
        self.instances = (self.instances + other.instances).sorted { ($0.service, $0.node) < ($1.service, $1.node) }
        self.healthChecks = (self.healthChecks + other.healthChecks).sorted { ($0.name, $0.node) < ($1.name, $1.node) }
        self.circuitBreakers = (self.circuitBreakers + other.circuitBreakers).sorted {
            ($0.name, $0.node) < ($1.name, $1.node)
        }
    }
}
