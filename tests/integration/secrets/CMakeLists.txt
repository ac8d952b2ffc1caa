# Each case of secret_cases.py.
foreach(case device gateway hub released)
  set(name integration_secrets_${case})
  add_test(NAME ${name}
           COMMAND ${run_test} ${CMAKE_CURRENT_SOURCE_DIR}/secret_cases.py $<TARGET_FILE:holdfast> ${case})
  set_tests_properties(${name} PROPERTIES LABELS integration SKIP_RETURN_CODE 77 TIMEOUT 900
                                          ENVIRONMENT PYTHONPATH=${CMAKE_CURRENT_SOURCE_DIR}/../notify)
  if(case MATCHES "device|released")
    add_to_tier(default ${name} NEEDS holdfast)
  else()
    add_to_tier(extended ${name} NEEDS holdfast)
  endif()
endforeach()
