#include "forwarder/clients/batches/batch_certification.h"

#include <utility>

#include "forwarder/clients/batches/batch_target.h"

namespace holdfast {
namespace {

class BatchReadback final : public Readback {
 public:
  BatchReadback(std::unique_ptr<Readback> store, BatchOptions options)
      : store_(std::move(store)), options_(std::move(options)) {}

  Result<std::vector<Held>> look(std::span<const Delivery> records) override {
    return store_->look(objects_of(records));
  }
  Result<void> remove(std::span<const Delivery> records) override { return store_->remove(objects_of(records)); }
  std::string leftovers() const override { return store_->leftovers(); }

 private:
  // Valid until the next call.
  std::vector<Delivery> objects_of(std::span<const Delivery> records) {
    contents_.resize(records.size());
    std::vector<Delivery> objects;
    for (std::size_t place = 0; place < records.size(); ++place) {
      std::string line;
      append_batch_line(line, records[place], options_.site);
      contents_[place].envelope.payload = compress_batch(line, options_.compression);
      objects.push_back({&contents_[place], batch_name_by_key(records[place], options_.compression).text()});
    }
    return objects;
  }

  const std::unique_ptr<Readback> store_;
  const BatchOptions options_;
  std::vector<DueRecord> contents_;
};

}  // namespace

CertifiedTarget certified_in_batches(CertifiedTarget store, const BatchOptions& options,
                                     std::vector<Condition> conditions) {
  store.make = [make = std::move(store.make), options](const std::string& connect_to) {
    return std::make_unique<BatchTarget>(make(connect_to), options, BatchTarget::Names::by_key);
  };
  store.readback = std::make_unique<BatchReadback>(std::move(store.readback), options);
  store.stores_other_content = true;
  conditions.push_back(
      {"plans",
       "rows can repeat, with equal key, if the plans in state_dir are lost or if gateways with "
       "separate spools get the same record; safe if neither happens, or if readers keep one row per key"});
  store.conditions = [conditions = std::move(conditions)](const DueRecord&) { return conditions; };
  return store;
}

}  // namespace holdfast
