internal import WireFormat

/// A message between a node and the worker process that several of its views share.
///
/// Each view has a *place* in that process, which is reused after the view has ended.
package enum TenantMessage: Hashable, Sendable {
    /// Runs a program for the manager at an address.
    case start(place: Int, manager: WorkerAddress, token: JobToken, incarnation: Int, stateDirectory: String)
    case evict(place: Int)
    case log(place: Int, String)

    /// All threads of the program have ended.
    case ended(place: Int, hasOutgrown: Bool)

    /// The number of places in one process.
    package static let placeCount: Int = 256
    package static let bytesLimit: Int = 1 << 20

    /// The variable that names the node's socket, and the file in ``folder`` that shows which views are computing.
    package static let variable: String = "WEIR_SHARED_WORKER"

    /// The folder of those files in the node's directory.
    package static let folder: String = "shared-workers"

    package var bytes: [UInt8] {
        var writer = MessageWriter()
        func write(_ tag: UInt8, _ numbers: [Int], _ texts: [String] = []) {
            writer.write(tag)
            for number in numbers { writer.write(UInt32(number)) }
            for text in texts { writer.write(Array(text.utf8.prefix(Self.bytesLimit / 4))) }
        }
        switch self {
        case .start(let place, let manager, let token, let incarnation, let directory):
            write(0, [place, manager.port, incarnation], [manager.host, token.text, directory])
        case .evict(let place): write(1, [place])
        case .log(let place, let line): write(2, [place], [line])
        case .ended(let place, let hasOutgrown): write(3, [place, hasOutgrown ? 1 : 0])
        }
        return writer.bytes
    }

    /// Decodes a message, or returns nil if it is malformed.
    package init?(_ bytes: [UInt8]) {
        var reader = MessageReader(bytes)
        func number() -> Int? { (try? reader.read(UInt32.self)).map { Int($0) } }
        func text() -> String? { (try? reader.readBytes()).map { String(decoding: $0, as: UTF8.self) } }
        guard let tag = try? reader.read(UInt8.self), let place = number(), place < Self.placeCount else { return nil }
        switch tag {
        case 0:
            guard let port = number(), let incarnation = number(), let host = text(),
                let token = text().flatMap({ JobToken($0) }), let directory = text()
            else { return nil }
            let manager = WorkerAddress(place: 0, host: host, port: port)
            self = .start(
                place: place,
                manager: manager,
                token: token,
                incarnation: incarnation,
                stateDirectory: directory
            )
        case 1: self = .evict(place: place)
        case 2:
            guard let line = text() else { return nil }
            self = .log(place: place, line)
        case 3:
            guard let flag = number() else { return nil }
            self = .ended(place: place, hasOutgrown: flag == 1)
        default: return nil
        }
    }
}
