# Each group of notify_cases.py. tests/interop/run.sh runs the group `ntfy`.
foreach(group setup mail device sync gateway subjects)
  set(name integration_notify_${group})
  add_test(NAME ${name}
           COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/notify_cases.py $<TARGET_FILE:holdfast> ${group})
  set_tests_properties(${name} PROPERTIES LABELS integration SKIP_RETURN_CODE 77 TIMEOUT 900)
  if(group MATCHES "setup|mail")
    add_to_tier(default ${name} NEEDS holdfast)
  else()
    add_to_tier(extended ${name} NEEDS holdfast)
  endif()
endforeach()
