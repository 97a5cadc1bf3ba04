import APIClient
import Credentials
import EventLoops
import Locks
import Platform

/// The tokens that a node accepts, reloaded whenever their file changes.
///
/// Isolation: any thread.
final class AccessTokens: Sendable {
    private let path: String
    let firstContents: [UInt8]
    private let list: Mutex<TokenList>

    private static let pollInterval = Duration.milliseconds(500)

    /// Reads the tokens, and throws if the file cannot be read, has an invalid line, or contains no token.
    init(reading path: String) throws(ControlAccessError) {
        let refusal = { ControlAccessError(reason: "cannot read tokens from '\(path)': \($0 as String)") }
        switch Self.read(path) {
        case .failure(let reason): throw refusal(reason)
        case .contents(let bytes):
            let list = TokenList(bytes)
            if let error = list.errors.first { throw refusal(error) }
            guard list.count > 0 else { throw refusal("the file contains no tokens; put one token on each line") }
            (self.path, self.firstContents) = (path, bytes)
            self.list = Mutex(list)
        }
    }

    /// Returns the permissions of the given token, or nil if the token is unknown.
    func grant(of token: String) -> TokenGrant? { self.list.withLock { $0 }[token] }

    /// Reloads the token file whenever it changes, until the task is cancelled.
    ///
    /// Changes are detected by comparing contents, which also works if a symbolic link is replaced or the modification
    /// time is preserved.
    func follow(log: @Sendable (String) -> Void, onChange: @Sendable ([UInt8]) -> Void = { _ in }) async {
        var reload = TokenReload(contents: self.firstContents)
        while (try? await Task.sleep(for: Self.pollInterval)) != nil,  // tidy:allow the file is polled
            let reading = try? await BlockingThreads.shared.runIfActive({ Self.read(self.path) })
        {
            switch reload.step(reading) {
            case nil: continue
            case .failure(let reason):
                log("warning: cannot reload the tokens in '\(self.path)', so the previous ones stay valid: \(reason)")
            case .contents(let bytes):
                // Apply the valid lines anyway, so that a typo elsewhere in the file cannot keep a revoked token valid.
                let list = TokenList(bytes)
                self.list.withLock { $0 = list }
                onChange(bytes)
                for error in list.errors { log("warning: \(self.path), \(error); the line is ignored") }
                log("reloaded \(list.count) \(list.count == 1 ? "token" : "tokens") from '\(self.path)'")
            }
        }
    }

    private static func read(_ path: String) -> TokenReload.Reading {
        do {
            return try WholeFile.read(path, byteLimit: TokenList.fileBytesLimit).map { .contents($0) }
                ?? .failure("there is no such file")
        } catch {
            return .failure("\(error)")
        }
    }
}
