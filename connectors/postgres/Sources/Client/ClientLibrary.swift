internal import CPostgres

/// The functions of libpq, which is loaded on first use.
// SAFETY: the function pointers are written once, before the value is shared.
@safe final class ClientLibrary: @unchecked Sendable {
    let call: weir_pq
    private let problem: String?

    private static let shared = ClientLibrary()

    private init() {
        var functions = weir_pq()
        self.problem = unsafe Self.string(weir_pq_load(&functions))
        self.call = functions
    }

    static func load() throws(PostgresError) -> ClientLibrary {
        guard let problem = self.shared.problem else { return self.shared }
        throw PostgresError(
            "the PostgreSQL client library cannot be loaded: \(problem)",
            help: "install it, on Debian or Ubuntu with apt-get install libpq5"
        )
    }

    static func string(_ text: UnsafePointer<CChar>?) -> String? {
        guard let text = unsafe text else { return nil }
        return unsafe String(cString: text)
    }

    /// Returns the parameters of a connection string, or nil if it is malformed.
    ///
    /// The library's error message is discarded, because it quotes the string, which may contain a password.
    func parameters(of url: String) -> [String: String]? {
        guard !url.utf8.contains(0), let options = unsafe self.call.conninfoParse(url, nil) else { return nil }
        defer { unsafe self.call.conninfoFree(options) }
        var (parameters, index) = ([String: String](), 0)
        while let keyword = unsafe Self.string(options[index].keyword) {
            parameters[keyword] = unsafe Self.string(options[index].value)
            index += 1
        }
        return parameters
    }
}
