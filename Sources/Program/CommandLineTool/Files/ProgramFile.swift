import Environment
import FluentSyntax
private import Glibc
import PathCalls
import Platform
import Columns
import PythonProcess
import PythonProtocol

/// Functions that read the program files specified by users.
enum ProgramFile {
    /// The maximum size of a program file, in bytes.
    ///
    /// Programs are written by hand, so a larger file is assumed to be something else.
    static let bytesLimit = 16 << 20

    /// The path that denotes standard input.
    static let standardInput = "-"

    /// Reads a program, with the Python files that it names.
    static func read(_ path: String) throws(ProgramFileError) -> SourceFile {
        let folder = path.lastIndex(of: "/").map { String(path[...$0]) } ?? ""
        return try self.embeddingFiles(in: self.readText(path), relativeTo: folder)
    }

    /// Inserts the Python files that a program names.
    ///
    /// A missing file is reported where the program uses it.
    static func embeddingFiles(in source: SourceFile, relativeTo folder: String) throws(ProgramFileError) -> SourceFile
    {
        let bytes = try EmbeddedFiles.inserting(into: source.bytes) { path throws(ProgramFileError) -> String? in
            let full = path.hasPrefix("/") ? path : folder + path
            guard PathCalls.isRegularFile(full) else { return nil }
            do throws(PythonFailure) { return try PythonCode.files(at: full) } catch {
                throw ProgramFileError(error.queryError(in: "reading the Python code of '\(source.name)'").description)
            }
        }
        return bytes.count == source.bytes.count ? source : SourceFile(name: source.name, bytes: bytes)
    }

    /// Reads the program at the given path, or from standard input if the path is ``standardInput``.
    static func readText(_ path: String) throws(ProgramFileError) -> SourceFile {
        if OperatingSystem.simulated != nil, let bytes = try? WholeFile.read(path, byteLimit: self.bytesLimit) {
            return SourceFile(name: path, bytes: bytes)
        }
        let isStandardInput = path == self.standardInput
        let descriptor = isStandardInput ? STDIN_FILENO : PathCalls.open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw ProgramFileError(EnvironmentError.last("read the program '\(path)'")) }
        defer { if !isStandardInput { close(descriptor) } }
        let name = isStandardInput ? "<input>" : path
        let bytes = try self.read(descriptor, name: name)
        guard !bytes.prefix(self.sampleBytes).contains(0) else {
            throw ProgramFileError("cannot read the program '\(name)': it is not a text file; specify a FluentAI file")
        }
        return SourceFile(name: name, bytes: bytes)
    }

    /// The number of leading bytes that are searched for a zero byte to detect a binary file.
    ///
    /// Text files contain no zero bytes, whereas binary files usually have one near the start.
    private static let sampleBytes = 8 << 10

    private static func read(_ descriptor: Int32, name: String) throws(ProgramFileError) -> [UInt8] {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 64 * 1_024)
        while true {
            let count = unsafe chunk.withUnsafeMutableBytes { buffer in
                unsafe Glibc.read(descriptor, buffer.baseAddress, buffer.count)
            }
            if count == 0 { return bytes }
            guard count > 0 else {
                if errno == EINTR { continue }
                throw self.error(errno, name: name)
            }
            bytes += chunk[0..<count]
            guard bytes.count <= self.bytesLimit else {
                let limit = self.bytesLimit >> 20
                throw ProgramFileError(
                    "cannot read the program '\(name)': it is larger than \(limit) MiB; specify a FluentAI file, not "
                        + "its input"
                )
            }
        }
    }

    private static func error(_ code: Int32, name: String) -> ProgramFileError {
        guard code == EISDIR else { return ProgramFileError(.system("read the program '\(name)'", code: code)) }
        let inside = name.hasSuffix("/") ? "\(name)job.fl" : "\(name)/job.fl"
        let advice = PathCalls.access(inside, R_OK) == 0 ? "did you mean '\(inside)'?" : "specify a .fl file in it"
        return ProgramFileError("cannot read the program '\(name)': it is a directory; \(advice)")
    }
}

/// An error in reading or replacing a file, with a human-readable message.
struct ProgramFileError: Error, Hashable, Sendable {
    let message: String

    init(_ message: String) {
        self.message = message
    }

    init(_ error: EnvironmentError) {
        self.message = error.description
    }
}
