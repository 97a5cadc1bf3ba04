import FoundationEssentials
import ServingCore

/// A report on services, for `weir services` and `weir why`.
struct ServicesReport {
    private var document: ServicesDocument

    init(_ document: ServicesDocument) { self.document = document }

    /// Returns the part of the report that concerns the given jobs.
    func restricted(to jobs: Set<String>) -> ServicesReport {
        var part = self
        part.document.instances.removeAll { !jobs.contains($0.job) }
        part.document.healthChecks.removeAll { !jobs.contains($0.job) }
        part.document.circuitBreakers.removeAll { !jobs.contains($0.job) }
        return part
    }

    func jobs(running service: String) -> Set<String> {
        Set(self.document.instances.filter { $0.service == service }.map(\.job))
    }

    /// Returns a table of all service instances, followed by any problems.
    ///
    /// If a service is given, only that service is shown, with an additional table of its endpoints.
    func text(of service: String?) -> String {
        let instances = self.document.instances.filter { service == nil || $0.service == service }
        guard !instances.isEmpty else {
            let problems = service == nil ? self.problems : []
            return
                (["no program defines \(service.map { "the service \(PlainText.line($0))" } ?? "a service")"] + problems)
                .map { $0 + "\n" }.joined()
        }
        let metrics = ["REQUESTS", "ERRORS", "P50", "P99"]
        var rows = [["SERVICE", "NODE", "JOB", "ADDRESS", "HEALTH", "PER SECOND", "IN FLIGHT"] + metrics]
        for instance in instances {
            let place = [
                instance.service, "\(instance.node)", instance.job, instance.address ?? "-", instance.state.rawValue,
            ]
            rows.append(
                place + ["\(Int(instance.requestsPerSecond.rounded()))", "\(instance.inFlight)"]
                    + Self.cells(instance.total)
            )
        }
        var tables = [rows]
        if service != nil {
            let endpoints = instances.flatMap { instance in
                instance.endpoints.map { [$0.name, "\(instance.node)"] + Self.cells($0) }
            }
            tables.append([["ENDPOINT", "NODE"] + metrics] + endpoints)
        }
        let problems = (service == nil ? self : self.restricted(to: Set(instances.map(\.job)))).problems
        let parts =
            tables.map { TextTable.text($0) }
            + (problems.isEmpty ? [] : [problems.map { $0 + "\n" }.joined()])
        return parts.joined(separator: "\n")
    }

    /// One summary line for each service, followed by any problems.
    var verdicts: [String] {
        let services = Dictionary(grouping: self.document.instances, by: \.service).sorted { $0.key < $1.key }
        return services.map { name, instances in
            let healthy = instances.count { $0.state == .healthy }
            let (requests, errors) = instances.reduce((0, 0)) { ($0.0 + $1.total.requests, $0.1 + $1.total.errors) }
            let advice = errors > 0 ? "; 'weir logs \(instances[0].job)' shows the errors" : ""
            return PlainText.line(
                "\(name): \(healthy) of \(instances.count) instances healthy; \(errors) of \(requests) requests failed\(advice)"
            )
        } + self.problems
    }

    private var problems: [String] {
        var lines = self.document.instances.compactMap { instance in
            instance.problem.map { "\(instance.service): the instance on node \(instance.node) cannot start: \($0)" }
        }
        for check in self.document.healthChecks {
            guard let failure = check.failure else { continue }
            lines.append("\(check.name): failing on node \(check.node) since \(Self.time(check.since)); \(failure)")
        }
        for breaker in self.document.circuitBreakers {
            guard let since = breaker.openSince else { continue }
            let trial =
                breaker.state == "open"
                ? "; the next trial call is in \((breaker.nextTrialMilliseconds + 999) / 1_000) s" : ""
            let story =
                breaker.consecutiveFailures == 0
                ? ""
                : "; the last \(breaker.consecutiveFailures) calls failed, most recently with: \(breaker.lastFailure ?? "")"
            lines.append(
                "\(breaker.name): circuit \(breaker.state) since \(Self.time(since)) on node \(breaker.node)\(story)\(trial)"
            )
        }
        return lines.map(PlainText.line)
    }

    private static func cells(_ endpoint: ServicesDocument.Endpoint) -> [String] {
        let latencies = [endpoint.p50Milliseconds, endpoint.p99Milliseconds].map { bound in
            bound.map { $0 < 1 ? "\($0) ms" : "\(Int($0)) ms" } ?? (endpoint.requests == 0 ? "-" : "> 4 s")
        }
        return ["\(endpoint.requests)", "\(endpoint.errors)"] + latencies
    }

    /// Formats a time of day, as in `12:04:31 UTC`.
    private static func time(_ milliseconds: Int64) -> String {
        "\(Date(timeIntervalSince1970: Double(milliseconds / 1_000)).formatted(.iso8601).suffix(9).dropLast()) UTC"
    }
}
