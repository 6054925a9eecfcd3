package import MarbleArrow

/// The ways in which a stored column can follow a feed, whose values need a wider type. It does no I/O.
package struct ColumnWidening {
    private let old: ArrowField
    private let new: ArrowField

    /// Only a change that loses nothing is taken from `wanted`, and none of its metadata.
    package init(of old: ArrowField, for wanted: ArrowField) {
        var widening = StreamWidening(addsFields: true)
        widening.convertsText = false
        (self.old, new) = (
            old, widening.widen(old, for: ArrowField(wanted.name, .null).typed(as: wanted))
        )
    }

    /// The best one first. The others keep large integers exact, or leave untyped fields as strings.
    package var candidates: [ArrowField] {
        let text = Self.settling(old, in: new, as: .utf8)
        var all = [new, text].flatMap { field in
            var exact = field
            exact.type = StreamWidening.keepingIntegers(of: old.type, in: field.type)
            return [field, exact]
        }
        all.append(Self.unmarking(old, as: new))
        var seen: Set<ArrowField> = [old]
        let widthMax = max(
            ArrowSchema(old.type.children).nestedColumnCount, JSONRowConverter.columnCountMax)
        return all.filter {
            seen.insert($0).inserted && JSONRowConverter.isUsable($0.type, after: old.type)
                && ArrowSchema($0.type.children).nestedColumnCount <= widthMax
        }
    }

    /// The lossless conversions that lead to a candidate. An untyped field passes through the type `null`, which proves it empty.
    package func steps(to candidate: ArrowField) -> [ArrowField] {
        let emptied = Self.settling(old, in: candidate, as: .null)
        return emptied == candidate || emptied == old ? [candidate] : [emptied, candidate]
    }

    /// `new`, with another type for the untyped fields that stop being strings.
    private static func settling(_ old: ArrowField, in new: ArrowField, as type: ArrowType)
        -> ArrowField
    {
        var field = new
        if old.isUntyped {
            if new.type != .utf8, !new.isUntyped { field.type = type }
        } else {
            field.type = new.type.mappingFields { own in
                old.type.counterpart(of: own).map { settling($0, in: own, as: type) } ?? own
            }
        }
        return field
    }

    /// `old`, without the marks that `new` lacks.
    private static func unmarking(_ old: ArrowField, as new: ArrowField) -> ArrowField {
        guard !old.isUntyped else {
            return new.isUntyped ? old : old.typed(as: ArrowField("", .utf8))
        }
        var field = old
        field.type = old.type.mappingFields { own in
            new.type.counterpart(of: own).map { unmarking(own, as: $0) } ?? own
        }
        return field
    }
}
