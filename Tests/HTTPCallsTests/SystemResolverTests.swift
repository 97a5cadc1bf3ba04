import HTTPCore
import Testing

@testable import HTTPCalls

@Suite struct SystemResolverTests {
    /// `getaddrinfo` converts a numeric name without a DNS query.
    @Test func `more concurrent lookups than threads each get their own addresses`() async {
        let names = (0..<100).map { "127.0.0.\($0 % 40 + 1)" } + ["::1"]

        await withTaskGroup { group in
            for name in names {
                group.addTask {
                    let result = await withCheckedContinuation { done in
                        SystemResolver.shared.resolve(name) { done.resume(returning: $0) }
                    }
                    let texts = (try? result.get())?.map(\.description)
                    #expect(texts == [name])
                }
            }
        }
    }
}
