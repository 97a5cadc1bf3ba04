internal import Dispatch
internal import Glibc
package import HTTPCore
internal import Locks

/// A resolver that looks up the addresses of a host name without blocking the caller.
package protocol NameResolver: Sendable {
    typealias Completion = @Sendable (Result<[IPAddress], OutboundError.Reason>) -> Void

    /// Resolves a host name and calls `completion` exactly once, on any thread.
    func resolve(_ name: String, completion: @escaping Completion)
}

/// A resolver that runs the blocking `getaddrinfo` function on a bounded number of threads.
///
/// Concurrent lookups of the same name share one call, so an unresponsive DNS lookup occupies only one thread.
final class SystemResolver: NameResolver {
    private struct State {
        var completions: [String: [Completion]] = [:]
        var completionCount = 0
        var queued: [String] = []
        var threadCount = 0
    }

    static let shared = SystemResolver()

    private static let threadLimit = 16

    /// The maximum number of waiting lookups.
    ///
    /// Further lookups fail with `overloaded`.
    private static let waitingLimit = 4_096

    private let state = Mutex(State())

    func resolve(_ name: String, completion: @escaping Completion) {
        // RFC 6761, section 6.3.
        if name == "localhost" {
            return completion(.success([IPAddress(version4: 0x7F00_0001), IPAddress(version6: 1)]))
        }
        let needsThread = self.state.withLock { state -> Bool? in
            guard state.completionCount < Self.waitingLimit else { return nil }
            state.completionCount += 1
            state.completions[name, default: []].append(completion)
            guard state.completions[name]?.count == 1 else { return false }
            state.queued.append(name)
            guard state.threadCount < Self.threadLimit else { return false }
            state.threadCount += 1
            return true
        }
        guard let needsThread else { return completion(.failure(.overloaded)) }
        if needsThread { DispatchQueue(label: "weir-resolver").async { self.work() } }
    }

    private func work() {
        while let name = self.takeName() {
            let result = Self.lookUp(name)
            let completions = self.state.withLock { state in
                let completions = state.completions.removeValue(forKey: name) ?? []
                state.completionCount -= completions.count
                return completions
            }
            for completion in completions { completion(result) }
        }
    }

    private func takeName() -> String? {
        self.state.withLock { state in
            guard state.queued.isEmpty else { return state.queued.removeFirst() }
            state.threadCount -= 1
            return nil
        }
    }

    static func lookUp(_ name: String) -> Result<[IPAddress], OutboundError.Reason> {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var list: UnsafeMutablePointer<addrinfo>?
        let code = unsafe getaddrinfo(name, nil, &hints, &list)
        guard code == 0 else { return .failure(.unresolved(unsafe String(cString: gai_strerror(code)))) }
        defer { unsafe freeaddrinfo(list) }
        var addresses: [IPAddress] = []
        var next = unsafe list
        while let entry = unsafe next?.pointee {
            unsafe next = entry.ai_next
            guard let socket = unsafe UnsafeRawPointer(entry.ai_addr) else { continue }
            if unsafe entry.ai_family == AF_INET {
                let bits = unsafe socket.loadUnaligned(as: sockaddr_in.self).sin_addr.s_addr
                addresses.append(IPAddress(version4: UInt32(bigEndian: bits)))
            } else if unsafe entry.ai_family == AF_INET6 {
                let address = unsafe socket.loadUnaligned(as: sockaddr_in6.self).sin6_addr
                addresses.append(
                    IPAddress(version6: UInt128(bigEndian: unsafe unsafeBitCast(address, to: UInt128.self)))
                )
            }
        }
        return .success(addresses)
    }
}
