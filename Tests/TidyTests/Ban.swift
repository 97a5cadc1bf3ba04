/// A pattern that must not appear in the code of certain folders.
///
/// To allow one exception, add `tidy:allow` and the reason to the line. To change a rule, change this table and
/// CONTRIBUTING.md in the same commit.
struct Ban: Sendable, CustomStringConvertible {
    /// A substring that a line must contain before the pattern is tried, because substring search is much faster.
    let text: String

    /// A regular expression that is matched against a line without its comments and string contents.
    let pattern: String
    let instead: String
    let folders: [String]

    /// The path prefixes that are exempt from the rule.
    var except: [String] = []

    var description: String { "\(self.pattern) in \(self.folders.count) folders" }

    /// The pure targets, which are deterministic, perform no I/O and never wait.
    static let pure = ((try? SourceFile.text(of: "Sources/pure-targets.txt")) ?? "").split(separator: "\n")
        .filter { !$0.hasPrefix("#") }.map { "Sources/\($0)" }

    static let everywhere = ["Sources", "connectors"]

    /// The code that the simulation of streams and views runs, and which must therefore not bypass it.
    static let simulated = [
        "Sources/Services/Jobs", "Sources/Services/SQL", "Sources/Runtime", "Sources/IO", "Sources/Program/ControlAPI",
    ]

    /// The targets with a public API.
    static let published = [
        "Sources/Base/CoreTypes", "Sources/Base/WireFormat", "Sources/IO/ConnectorKit", "Sources/Simulation",
        "Sources/Program/WeirTool",
    ]

    static let all = [
        Ban(
            text: "SystemRandomNumberGenerator",
            pattern: #"\bSystemRandomNumberGenerator\b"#,
            instead: "an injected SplitMix64",
            folders: pure
        ),
        Ban(text: ".random(in:", pattern: #"\.random\(in:(?!.*using:)"#, instead: "the using: form", folders: pure),
        Ban(text: ".shuffled()", pattern: #"\.shuffled\(\)"#, instead: ".shuffled(using:)", folders: pure),
        Ban(
            text: ".randomElement()",
            pattern: #"\.randomElement\(\)"#,
            instead: ".randomElement(using:)",
            folders: pure
        ),
        Ban(
            text: "Clock",
            pattern: #"\b(Continuous|Suspending)Clock\b"#,
            instead: "a tick or a time passed in",
            folders: pure
        ),
        Ban(text: "Date()", pattern: #"\bDate\(\)"#, instead: "a tick or a time passed in", folders: pure),
        Ban(
            text: "import ",
            pattern: #"import (Foundation|Dispatch|NIO)"#,
            instead: "the standard library",
            folders: pure
        ),
        Ban(text: "Mutex", pattern: #"\bMutex\b"#, instead: "a value that one thread owns", folders: pure),
        Ban(text: "NSLock", pattern: #"\bNSLock\b"#, instead: "a value that one thread owns", folders: pure),
        Ban(
            text: "DispatchQueue",
            pattern: #"\bDispatchQueue\b"#,
            instead: "a value that one thread owns",
            folders: pure
        ),
        Ban(
            text: "async",
            pattern: #"(?:^|[^.\w`])async\b"#,
            instead: "an effect that the service performs",
            folders: pure
        ),
        Ban(
            text: "await ",
            pattern: #"(?:^|[^.\w`])await +[\w(]"#,
            instead: "an effect that the service performs",
            folders: pure
        ),
        Ban(
            text: "Task",
            pattern: #"(?:^|[^.\w])Task *(\{|\()"#,
            instead: "an effect that the service performs",
            folders: pure
        ),
        Ban(text: "actor ", pattern: #"\bactor +[A-Z]"#, instead: "a value that a service owns", folders: pure),
        Ban(text: "Task.detached", pattern: #"\bTask\.detached\b"#, instead: "a child task", folders: everywhere),
        Ban(text: "try!", pattern: #"\btry!"#, instead: "try", folders: everywhere),
        Ban(text: "as!", pattern: #"\bas!"#, instead: "as? and a guard", folders: everywhere),
        Ban(
            text: "print(",
            pattern: #"(?:^|[^.\w])print\("#,
            instead: "a returned value, or the log",
            folders: everywhere,
            except: ["Sources/Program/CommandLineTool"]
        ),
        Ban(
            text: "public ",
            pattern: #"(?:^|[^.\w`])(public) +(?!import)[a-z(]"#,
            instead: "package",
            folders: ["Sources"],
            except: published
        ),
        Ban(
            text: "sleep(",
            pattern: #"(?:^|\W)(u|nano)?sleep\("#,
            instead: "a condition to wait for",
            folders: everywhere + ["Tests"],
            except: ["Sources/Base/Platform"]
        ),
        Ban(
            text: "unsafe ",
            pattern:
                #"\bunsafe (Glibc\.)?(f?open|opendir|(mk|rm)dir|unlink|remove|rename|l?stat|f?access|fstatat|realpath)\("#,
            instead: "PathCalls, which rejects paths that C would truncate",
            folders: everywhere,
            except: ["Sources/Base/PathCalls", "connectors/files/Tests", "connectors/stdout/Tests"]
        ),
        // Each `withLock` wraps such a function in two more closures, until calling it overflows the stack.
        Ban(
            text: "Mutex<",
            pattern: #"\bMutex<[^\[]*->"#,
            instead: "a struct that holds the function",
            folders: everywhere
        ),
        Ban(
            text: "ContinuousClock",
            pattern: #"\bContinuousClock(\.now|\()"#,
            instead: "ContinuousClock.Instant.current",
            folders: simulated
        ),
        Ban(
            text: "Dispatch",
            pattern: #"\bDispatch(Semaphore|Queue|Group)\b"#,
            instead: "Wakeup or WorkThread",
            folders: simulated
        ),
        Ban(text: "NIOThreadPool", pattern: #"\bNIOThreadPool\b"#, instead: "BlockingThreads", folders: simulated),
    ]
}
