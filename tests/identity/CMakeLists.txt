# What tests/identity/matrix.sh runs; as tests, one for each strategy, which run side by side.
add_executable(identity_matrix matrix_main.cc cell.cc fault.cc hub_ear.cc stage.cc strategy.cc)
target_link_libraries(identity_matrix PRIVATE holdfast_test_support holdfast_appliance PkgConfig::test_sodium)
target_compile_options(identity_matrix PRIVATE -Wno-sign-conversion -Wno-conversion)
compile_quickly(identity_matrix)
add_dependencies(identity_matrix holdfast)
function(add_matrix_test tier name)
  add_test(NAME ${name} COMMAND ${run_test} $<TARGET_FILE:identity_matrix> ${ARGN})
  set_tests_properties(${name} PROPERTIES LABELS identity TIMEOUT 600)
  add_to_tier(${tier} ${name} NEEDS identity_matrix)
endfunction()

# CI's sample has each strategy and each fault once.
foreach(cell "stream_sequence stream_recreated" "message_id store_rolled_back" "payload_field redelivery_of_all"
             "payload_hash kill_before_commit" "listener kill_after_commit" "listener_id lost_ack"
             "listener_field same_id_different_content" "listener_hash same_content_different_id")
  separate_arguments(cell)
  list(GET cell 0 strategy)
  add_matrix_test(extended identity_matrix_${strategy} ${cell})
  add_matrix_test(full identity_matrix_${strategy}_whole ${strategy})
endforeach()
