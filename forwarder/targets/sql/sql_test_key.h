// Unique effect keys for the test records of a certification, so that they cannot match a real row. Pure.
//
// The keys depend only on the run, the record's number and the form of the sample's value, so another process can
// find the rows again.
#pragma once

#include <string_view>
#include <vector>

#include "forwarder/target.h"
#include "forwarder/targets/sql/model/sql_options.h"
#include "spool/record/identity.h"

namespace holdfast {

// Sets the message id or the payload field that `rule` reads. All other bytes of the payload stay as they are. The
// field is added to the built-in test JSON, but a sample must already have it. On error the record is unchanged.
Result<void> set_test_key(const IdentityRule& rule, std::string_view run, DueRecord& record);

// The same for a table's list of sources, of which the last field or header gets the generated value.
Result<void> set_test_key(const SqlTable& table, std::string_view run, DueRecord& record);

// See CertifiedTarget::with_other_values.
std::vector<DueRecord> with_other_values(const SqlTable& table, const DueRecord& record);

// For a table with `rows`: adds two elements to the built-in test JSON, and checks that a sample gives rows.
Result<void> set_test_items(const FieldPath& rows, std::string_view run, DueRecord& record);

// The rule that reads the same field as the one that a list of sources gets generated. Otherwise the table's own.
EffectKey test_key_rule(const SqlTable& table);

// One record for each effect key that set_test_key() can give to `record`. Only their keys are meaningful.
std::vector<DueRecord> with_each_test_key(const IdentityRule& rule, std::string_view run, const DueRecord& record);

}  // namespace holdfast
