internal import ConnectorKit
internal import Environment
internal import HTTPCore
internal import Locks
internal import ObjectStorage
internal import Platform

/// The credentials that sign requests.
struct AccessKeys: Sendable, CustomStringConvertible {
    private static let renewalMarginMilliseconds: Int64 = 5 * 60_000
    private static let renewalIntervalMilliseconds: ClosedRange<Int64> = 1_000...30_000

    let id: String
    let secret: String
    let token: String?
    let source: String

    /// The time of expiry in milliseconds since 1970, if it is known.
    var expiry: Int64?

    var description: String { "the credentials from \(self.source)" }

    /// Returns nil if both keys are missing, and ignores the line break that a file or a Kubernetes secret may add.
    init?(id: String?, secret: String?, token: String?, source: String) throws(ConnectorError) {
        guard id != nil || secret != nil else { return nil }
        guard let id = id?.trimmed, let secret = secret?.trimmed else {
            throw .permanent("the credentials from \(source) lack the \(id == nil ? "access" : "secret") key")
        }
        let token = token?.trimmed ?? ""
        guard (id + token).utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else {
            throw .permanent("the credentials from \(source) contain a space or another invalid character")
        }
        (self.id, self.secret, self.token, self.source) = (id, secret, token.isEmpty ? nil : token, source)
    }

    /// Returns the time of the next renewal, which also repeats one that has failed or has returned the same keys.
    func renewalTime(at now: Int64) -> Int64 {
        guard let expiry else { return now + Self.renewalMarginMilliseconds }
        let (early, interval) = (expiry - Self.renewalMarginMilliseconds, Self.renewalIntervalMilliseconds)
        return early > now ? early : now + min(max((expiry - now) / 2, interval.lowerBound), interval.upperBound)
    }
}

/// The current credentials of a run, which one thread renews while requests continue to use the old ones.
///
/// Isolation: any thread.
final class CredentialCache: Sendable {
    private struct State {
        var keys: AccessKeys?
        var renewalTime: Int64 = 0
        var usableUntil: Int64 = 0
        var renewal: Pending<AccessKeys?>?
    }

    private let settings: S3Settings
    private let state = Mutex(State())

    init(_ settings: S3Settings) { self.settings = settings }

    var source: String {
        switch self.settings.login {
        case .anonymous: "s3.anonymous"
        case .keys(let keys): keys.source
        case .chain: self.state.withLock { $0.keys?.source } ?? "the environment"
        }
    }

    func sign(
        _ request: OutboundRequest,
        region: String,
        service: String,
        bodyDigest: String? = nil
    ) -> Pending<OutboundRequest> {
        self.keys().map { keys in
            guard let keys else { return request }
            var signed = request
            let now = SystemWallClock().millisecondsSince1970
            signed.sign(
                with: keys,
                region: region,
                service: service,
                bodyDigest: bodyDigest,
                millisecondsSince1970: now
            )
            return signed
        }
    }

    /// Stops using the credentials of a refused request, and returns whether others can be obtained.
    func discard(usedBy request: OutboundRequest) -> Bool {
        self.state.withLock { state in
            guard let keys = state.keys, keys.source != CredentialChain.variablesSource else { return false }
            if keys.token == request.headers[name: OutboundRequest.sessionTokenHeader] {
                (state.renewalTime, state.usableUntil) = (0, 0)
            }
            return true
        }
    }

    private func keys() -> Pending<AccessKeys?> {
        if case .anonymous = self.settings.login { return .success(nil) }
        if case .keys(let keys) = self.settings.login { return .success(keys) }
        let now = SystemWallClock().millisecondsSince1970
        let (state, isDue) = self.state.withLock { state in
            let isDue = state.renewal == nil && (now >= state.renewalTime || now >= state.usableUntil)
            if isDue { state.renewal = Pending() }
            return (state, isDue)
        }
        if isDue {
            let chain = CredentialChain(settings: self.settings, isRenewal: state.keys != nil)
            do throws(EnvironmentError) {
                try DetachedThread.start(name: "weir-login") {
                    self.finish(Result { () throws(ConnectorError) in try chain.keys() })
                }
            } catch {
                self.finish(.failure(.transient("\(error)")))
            }
        }
        guard let renewal = state.renewal, now >= state.usableUntil else { return .success(state.keys) }
        return renewal
    }

    private func finish(_ result: Result<AccessKeys, ConnectorError>) {
        let now = SystemWallClock().millisecondsSince1970
        let (renewal, isRenewal) = self.state.withLock { state in
            if case .success(let keys) = result {
                // The server decides about keys that seem to have expired already, because this clock may be wrong.
                (state.keys, state.usableUntil) = (keys, max(keys.expiry ?? .max, keys.renewalTime(at: now)))
            }
            state.renewalTime = state.keys?.renewalTime(at: now) ?? 0
            return (state.renewal.take(), state.keys != nil)
        }
        // A source that has worked may work again, for example once its token file has been rewritten.
        renewal?.finish(
            result.map { $0 }.mapError { isRenewal ? .transient("the credentials cannot be renewed: \($0)") : $0 }
        )
    }
}
