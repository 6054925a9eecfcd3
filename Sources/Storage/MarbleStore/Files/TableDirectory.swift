package import MarbleArrow
package import MarbleEnvironment
import Synchronization

/// The directory that tables' files lie in.
package final class TableDirectory: Sendable {
    private struct Reference {
        weak var file: TableFile?
    }

    /// What may not be removed. Files get their names, are opened and removed under its lock, so that none is taken
    /// for unused before whoever wrote it has opened it.
    private struct Names {
        var open: [String: Reference] = [:]
        /// Temporary names of files that are being written.
        var written: Set<String> = []
        var writtenCount = 0
    }

    package let fileSystem: any FileSystem
    package let path: String
    /// Called after each step of writing, with the time that it took: leaves the disk to others for a while.
    let pause: @Sendable (Duration) -> Void
    package let counters = StorageCounters()
    package let lookups = KeyLookups()
    package let memtableChunks: MemtableChunks = MemtableChunks()
    private let names = Mutex(Names())
    /// Files that are damaged and not yet replaced. Marked also under the lock of `names`.
    package let damaged = DamagedFiles()

    private static let partSuffix = ".part"
    private static let damagedSuffix = ".damaged"

    /// Nothing is read or written yet.
    package init(
        fileSystem: any FileSystem, path: String,
        pause: @escaping @Sendable (Duration) -> Void = { _ in }
    ) {
        self.fileSystem = fileSystem
        self.path = path
        self.pause = pause
    }

    /// Opens a file, or returns it where it is open.
    package func open(
        _ name: String, schema: ArrowSchema, keyColumns: [Int]
    ) throws(StoreError) -> TableFile {
        try names.withLock { (names) throws(StoreError) in
            try open(name, schema: schema, keyColumns: keyColumns, &names)
        }
    }

    private func open(
        _ name: String, schema: ArrowSchema, keyColumns: [Int], _ names: inout Names
    ) throws(StoreError) -> TableFile {
        if let file = names.open[name]?.file { return file }
        guard !damaged.isUnreadable(name) else {
            throw StoreError(.damaged, "the table file \(name) can't be read")
        }
        let mapping: FileMapping
        do throws(FileSystemError) {
            let file = try fileSystem.open(FilePaths.join(path, name), .readOnly)
            defer { file.close() }
            mapping = try file.map()
        } catch {
            guard error.code == .notFound else { throw StoreError(error) }
            throw StoreError(
                .inputOutput,
                """
                the table file \(name) is missing; restart this node while a node that has \
                the file is running, or copy the file from the folder \
                \(FilePaths.name(of: path)) of that node's data directory
                """,
                cause: error)
        }
        let file: TableFile
        do throws(StoreError) {
            file = try TableFile(
                name: name, mapping: mapping, schema: schema, keyColumns: keyColumns,
                damaged: damaged, markDamaged: { [weak self] in self?.markDamaged(name) })
        } catch {
            markDamaged(name)
            throw error
        }
        names.open[name] = Reference(file: file)
        return file
    }

    /// The files that tables, snapshots or readers use or have used lately, in any order.
    var openNames: [String] { names.withLock { Array($0.open.keys) } }

    func openFile(_ name: String) -> TableFile? { names.withLock { $0.open[name]?.file } }

    /// Frees the block checksums of the batches in which nothing was looked up since the last call.
    package func releaseIdleChecksums() {
        for file in names.withLock({ $0.open.values.compactMap(\.file) }) {
            for chunk in file.chunks { chunk.stored?.releaseIdleChecksums() }
        }
    }

    /// Has a damaged file fetched anew, and leaves a mark beside it: if that fails, the next start tries it again,
    /// and goes on with what is here if nobody has the file.
    package func markDamaged(_ name: String) {
        let file = try? fileSystem.open(damagedPath(name), .create)
        file?.close()
        damaged.insert(name)
    }

    private func isMarked(_ name: String) -> Bool {
        damaged.names.contains(name) || (try? fileSystem.exists(damagedPath(name))) == true
    }

    /// How many files are known to be damaged, and weren't replaced yet.
    package var damagedFileCount: Int { damaged.names.count }

    /// Removes the files that nobody uses, and what is left of others.
    ///
    /// - Parameter kept: names that are needed though no file of them is open. Called while no file gets its name.
    package func removeUnused(keeping kept: () -> Set<String>) throws(StoreError) {
        try names.withLock { (names) throws(StoreError) in
            let kept = kept()
            names.open = names.open.filter { $0.value.file != nil }
            for name in damaged.names where names.open[name] == nil && !kept.contains(name) {
                damaged.remove(name)
            }
            do throws(FileSystemError) {
                guard try fileSystem.exists(path) else { return }
                for name in try fileSystem.list(path) where !names.written.contains(name) {
                    // A part that has come of a file, the mark of a damaged one, and its index files belong to the file.
                    var file = IndexFiles.owner(of: name[...]) ?? name[...]
                    for suffix in [Self.partSuffix, Self.damagedSuffix] where file.hasSuffix(suffix)
                    {
                        file = file.dropLast(suffix.count)
                    }
                    let isUsed = names.open[String(file)] != nil || kept.contains(String(file))
                    if isUsed { continue }
                    try fileSystem.remove(FilePaths.join(path, name))
                }
            } catch {
                throw StoreError(error)
            }
        }
    }

    /// Writes files again that somebody has removed while they are mapped, which keeps their bytes until the process ends.
    package func restoreRemoved() throws(StoreError) {
        for file in names.withLock({ $0.open.values.compactMap(\.file) })
        where (try? fileSystem.exists(FilePaths.join(path, file.name))) == false {
            let (created, part) = try create(file.name)
            defer { abandon(created, part) }
            do throws(FileSystemError) {
                try file.bytes.withUnsafeBytes { (bytes) throws(FileSystemError) in
                    try created.write(bytes, at: 0)
                }
            } catch {
                guard error.isUnreadable else { throw StoreError(error) }
            }
            do throws(StoreError) {
                try adopt(
                    FilePaths.join(path, part), as: file.name, byteCount: UInt64(file.byteCount))
            } catch {
                guard error.code == .damaged else { throw error }
                markDamaged(file.name)
            }
        }
    }

    /// Reads every file, marks the damaged table files, and removes unreadable index files. Only before any file is open.
    package func verifyAll() {
        for name in (try? fileSystem.list(path)) ?? [] {
            if IndexFiles.owner(of: name[...]) != nil {
                if isUnreadable(name) { try? fileSystem.remove(FilePaths.join(path, name)) }
            } else if (try? check(name)) != nil {
                if isUnreadable(name) { markDamaged(name) } else { try? verify(name) }
            }
        }
    }

    /// Records that no peer has supplied some files, so that they count as `DamagedFiles.lost`. Blocks while it reads.
    ///
    /// A file that isn't open is examined first, because an operator may have put an intact copy in its place.
    package func giveUp(on files: Set<String>) {
        var (lost, unreadable): (Set<String>, Set<String>) = ([], [])
        for name in files.sorted() {
            if !isOpen(name), !damaged.lost.contains(name) {
                let error: FileSystemError? = readError(of: name)
                if error == nil, (try? verify(name)) != nil {
                    try? unmark(name)
                    continue
                }
                // A missing permission, for example, is no reason to give a table up.
                if let error, error.code != .notFound, error.code != .io { continue }
                if error?.code == .io { unreadable.insert(name) }
                damaged.insert(name)
            }
            lost.insert(name)
        }
        damaged.giveUp(on: lost, unreadable: unreadable)
    }

    private func isUnreadable(_ name: String) -> Bool { readError(of: name)?.isUnreadable == true }

    /// Reads a file without mapping it, because a bad sector under a mapping raises SIGBUS.
    private func readError(of name: String) -> FileSystemError? {
        let buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 1 << 20, alignment: 64)
        defer { buffer.deallocate() }
        do throws(FileSystemError) {
            let file = try fileSystem.open(FilePaths.join(path, name), .readOnly)
            defer { file.close() }
            for offset in stride(from: 0, to: try file.byteCount(), by: buffer.count) {
                _ = try file.read(into: buffer, at: offset)
            }
            return nil
        } catch {
            return error
        }
    }

    // MARK: Writing

    /// Begins a file under a temporary name, which `finish` or `abandon` ends.
    func create(_ name: String) throws(StoreError) -> (file: any File, part: String) {
        let part = names.withLock { names in
            names.writtenCount += 1
            let part = "\(name).\(names.writtenCount)\(Self.partSuffix)"
            names.written.insert(part)
            return part
        }
        do throws(FileSystemError) {
            try fileSystem.createDirectory(path)
            let file = try fileSystem.open(FilePaths.join(path, part), .create)
            try file.truncate(byteCount: 0)
            return (file, part)
        } catch {
            _ = names.withLock { $0.written.remove(part) }
            throw StoreError(error)
        }
    }

    /// Makes a file durable under its name, and opens it.
    func finish(
        _ file: any File, _ part: String, as name: String, schema: ArrowSchema, keyColumns: [Int]
    ) throws(StoreError) -> TableFile {
        do throws(FileSystemError) { try file.sync() } catch { throw StoreError(error) }
        if TableFileFormat.isSpill(name) {
            let mapping: FileMapping
            do throws(FileSystemError) { mapping = try file.map() } catch {
                throw StoreError(error)
            }
            abandon(file, part)
            return try TableFile(
                name: name, mapping: mapping, schema: schema, keyColumns: keyColumns,
                markDamaged: {})
        }
        file.close()
        return try names.withLock { (names) throws(StoreError) in
            do throws(FileSystemError) {
                try fileSystem.rename(
                    FilePaths.join(path, part), to: FilePaths.join(path, name))
                // Whoever has the damaged file of this name open goes on reading that.
                if names.open[name]?.file == nil { try unmark(name) }
                try fileSystem.syncDirectory(path)
            } catch {
                throw StoreError(error)
            }
            names.written.remove(part)
            return try open(name, schema: schema, keyColumns: keyColumns, &names)
        }
    }

    /// Nothing depends on its success.
    func abandon(_ file: any File, _ part: String) {
        file.close()
        try? fileSystem.remove(FilePaths.join(path, part))
        _ = names.withLock { $0.written.remove(part) }
    }

    // MARK: Between nodes

    /// Whether a file is here as a whole, can be opened, and isn't known to be damaged. In this section, a byte count is that of
    /// some node's copy: a copy that is encoded differently has another one, and is as good.
    package func has(_ name: String, byteCount: UInt64) throws(StoreError) -> Bool {
        try check(name)
        do throws(FileSystemError) {
            let file = FilePaths.join(path, name)
            guard try fileSystem.exists(file) else { return false }
            if isMarked(name) {
                damaged.insert(name)
                return false
            }
            let opened = try fileSystem.open(file, .readOnly)
            defer { opened.close() }
            let mapping = try opened.map()
            return (try? TableFile.verifyIndex(mapping, name: name, byteCount: byteCount)) != nil
        } catch {
            if error.isUnreadable { return false }
            throw StoreError(error)
        }
    }

    /// Reads a whole file and compares all of its checksums. Throws `damaged` if one isn't as it was written.
    package func verify(_ name: String, byteCount: UInt64? = nil) throws(StoreError) {
        try check(name)
        let mapping: FileMapping
        do throws(FileSystemError) {
            let file = try fileSystem.open(FilePaths.join(path, name), .readOnly)
            defer { file.close() }
            mapping = try file.map()
        } catch {
            if error.isUnreadable || error.code == .notFound, isOpen(name), damaged.isRepairable {
                markDamaged(name)
            }
            throw StoreError(error)
        }
        do throws(StoreError) {
            try TableFile.verify(
                mapping, name: name, byteCount: byteCount ?? UInt64(mapping.bytes.count))
        } catch {
            markDamaged(name)
            throw error
        }
    }

    /// Compares all checksums of a file whose bytes are in memory. Throws `damaged` if one isn't as it was written.
    package static func verify(
        _ mapping: FileMapping, name: String, byteCount: UInt64
    ) throws(StoreError) {
        try TableFile.verify(mapping, name: name, byteCount: byteCount)
    }

    /// Where a file's index begins. Opening the file reads nothing between its schema and this offset.
    package static func indexOffset(in mapping: FileMapping) -> Int? {
        try? TableFileContent(mapping, name: "").indexOffset
    }

    /// A part of a file for another node, empty at its end. A damaged one isn't given.
    package func read(
        _ name: String, at offset: UInt64, byteCountMax: Int
    ) throws(StoreError) -> [UInt8] {
        try check(name)
        guard !isMarked(name) else {
            throw StoreError(.damaged, "the table file \(name) is also damaged on this node")
        }
        if offset == 0 { try verify(name) }
        do throws(FileSystemError) {
            let file = try fileSystem.open(FilePaths.join(path, name), .readOnly)
            defer { file.close() }
            let byteCount = try file.byteCount()
            guard offset < byteCount else { return [] }
            var bytes = [UInt8](
                repeating: 0, count: Int(min(byteCount - offset, UInt64(max(byteCountMax, 0)))))
            let count = try bytes.withUnsafeMutableBufferPointer {
                (bytes) throws(FileSystemError) in
                try file.read(into: UnsafeMutableRawBufferPointer(bytes), at: offset)
            }
            bytes.removeLast(bytes.count - count)
            return bytes
        } catch {
            throw StoreError(error)
        }
    }

    /// How many bytes of a file that comes from another node are here.
    package func receivedByteCount(of name: String) throws(StoreError) -> UInt64 {
        try check(name)
        do throws(FileSystemError) {
            try fileSystem.createDirectory(path)
            return try fileSystem.open(partPath(name), .create).byteCount()
        } catch {
            throw StoreError(error)
        }
    }

    /// Takes the next bytes of a file from another node.
    package func receive(
        _ bytes: UnsafeRawBufferPointer, of name: String, at offset: UInt64
    ) throws(StoreError) {
        try check(name)
        do throws(FileSystemError) {
            let file = try fileSystem.open(partPath(name), .create)
            defer { file.close() }
            try file.write(bytes, at: offset)
        } catch {
            throw StoreError(error)
        }
    }

    /// Checks a file that has come from another node, and gives it its name. One that isn't as it must be is removed.
    package func finishReceiving(_ name: String, byteCount: UInt64) throws(StoreError) {
        try check(name)
        try adopt(partPath(name), as: name, byteCount: byteCount)
    }

    private func adopt(_ part: String, as name: String, byteCount: UInt64) throws(StoreError) {
        let mapping: FileMapping
        do throws(FileSystemError) {
            let file = try fileSystem.open(part, .readWrite)
            defer { file.close() }
            try file.sync()
            mapping = try file.map()
        } catch {
            // After a failed sync the system may take the lost bytes for written: the next try mustn't go on from them.
            try? fileSystem.remove(part)
            throw StoreError(error)
        }
        do throws(StoreError) {
            try TableFile.verify(mapping, name: name, byteCount: byteCount)
        } catch {
            try? fileSystem.remove(part)
            throw error
        }
        // Afterwards nothing shows that a write has read damaged keys; the failure stays with them.
        if isOpen(name) { try? lookups.confirm() }
        let content = try TableFileContent(mapping, name: name)
        try names.withLock { (names) throws(StoreError) in
            // The former copy is never patched in place: it may be truncated, unlinked or on bad sectors.
            // If a write has read the damage, open scans must keep failing: they may have rows that it should have replaced.
            if lookups.failure == nil { try names.open[name]?.file?.replace(with: content) }
            do throws(FileSystemError) {
                try fileSystem.rename(part, to: FilePaths.join(path, name))
                try unmark(name)
                try fileSystem.syncDirectory(path)
            } catch {
                throw StoreError(error)
            }
        }
    }

    private func isOpen(_ name: String) -> Bool { names.withLock { $0.open[name]?.file != nil } }

    /// A file that was damaged is good again.
    private func unmark(_ name: String) throws(FileSystemError) {
        if try fileSystem.exists(damagedPath(name)) { try fileSystem.remove(damagedPath(name)) }
        damaged.remove(name)
    }

    /// Names from other nodes lead to nothing but this directory.
    private func check(_ name: String) throws(StoreError) {
        guard name.hasSuffix(".arrow"), !name.hasPrefix("."), !name.contains("/") else {
            throw StoreError(.inputOutput, "there is no table file named \(name.prefix(64))")
        }
    }

    private func partPath(_ name: String) -> String {
        FilePaths.join(path, name + Self.partSuffix)
    }

    private func damagedPath(_ name: String) -> String {
        FilePaths.join(path, name + Self.damagedSuffix)
    }
}

extension FileSystemError {
    /// Whether the cause is the file itself, so that a new copy helps.
    fileprivate var isUnreadable: Bool { code == .io || code == .permission }
}

extension StoreError {
    init(_ error: FileSystemError) {
        self.init(
            error.code == .noSpace ? .noSpace : .inputOutput, "table files: \(error.message)",
            cause: error)
    }
}
