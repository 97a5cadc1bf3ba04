import CoreTypes
import Credentials
import Testing

@Suite struct TokenListTests {
    private static let token = "0123456789abcdef"

    private static func list(_ text: String) -> TokenList {
        TokenList(Array(text.split(separator: "@", omittingEmptySubsequences: false).joined(separator: token).utf8))
    }

    private static func rights(_ grant: TokenGrant?) -> String {
        grant.map { "\($0.name): \($0.role.rawValue) \($0.program ?? "*")" } ?? "none"
    }

    @Test(arguments: [
        ("# people\r\n\n  @  \r\n", "line 3: admin *"), ("@ # alice\n", "alice: admin *"),
        ("@\trole=read", "line 1: read *"), ("@ program=a.fl role=write # shop", "shop: write a.fl"),
        ("@ program=a.fl", "line 1: admin a.fl"), ("@ # a\n@ # b", "b: admin *"), ("\u{FEFF}@", "line 1: admin *"),
    ])
    func `a line has a token, its rights and its name`(text: String, expected: String) {
        let list = Self.list(text)

        #expect(Self.rights(list[Self.token]) == expected)
        #expect(list.errors == [])
    }

    @Test(arguments: [
        "short", "role=read @", "@ role=", "@ role=Read", "@ role=read role=admin", "@ role=read progam=a.fl",
        "@ program=", "@ program=jobs/a.fl", "@ role=read\n@", "@ # a role=read", "@ rol=read", "@ read",
    ])
    func `an invalid line grants nothing, and its error does not quote the token`(text: String) {
        let list = Self.list(text)

        #expect(list.count == 0)
        #expect(list.errors.count == 1)
        #expect(!list.errors.joined().contains(Self.token))
    }

    @Test(arguments: 0..<20 as Range<UInt64>)
    func `a reload applies every finished version and no partial write`(seed: UInt64) {
        var random = SplitMix64(seed: seed)
        var accepted = TokenReload.Reading.contents([0])
        var reload = TokenReload(contents: [0])

        for _ in 0..<100 {
            let version = UInt8(random.next(in: 0..<3))
            let finished: TokenReload.Reading = version == 2 ? .failure("missing") : .contents([version])
            let partial = (0..<random.next(in: 0..<3)).map { TokenReload.Reading.contents([9, UInt8($0)]) }
            let readings = partial + Array(repeating: finished, count: random.next(in: 2..<5))
            let applied = readings.compactMap { reload.step($0) }

            #expect(applied == (finished == accepted ? [] : [finished]))
            accepted = finished
        }
    }
}
