import Testing

@testable import FluentSyntax

/// Rules between the columns of the table, which the compiler cannot check.
@Suite struct BuiltinTableTests {
    @Test func `a builtin that a host evaluates declares an effect`() {
        let hosted = Builtin.allCases.filter { ![.pure, .machine, .mapLookup].contains($0.handler) }

        #expect(hosted.filter { !$0.hasEffects } == [])
    }

    @Test func `every builtin of the store is journaled`() {
        #expect(Builtin.allCases.filter { $0.dataForm != nil && $0.journaling == .never } == [])
    }

    @Test func `no builtin of a service is allowed in the functions of a job`() {
        let ofServices = Builtin.allCases.filter { builtin in
            if case .store = builtin.handler {
                true
            } else {
                [.jobs, .cluster, .transaction].contains(builtin.handler)
            }
        }

        #expect(ofServices.filter { $0.context == .anywhere } == [])
    }

    /// Stored job options contain these numbers.
    @Test func `released builtins keep their raw values`() {
        #expect([Builtin.add, .now, .readFromDisk, .watchMap].map(\.rawValue) == [0, 100, 146, 177])
    }
}
